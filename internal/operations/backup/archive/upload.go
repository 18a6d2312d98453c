package archive

// uploadsAhead is how many chunks may wait for the place.
const uploadsAhead = 4

// An uploader stores objects in order, one at a time, while its caller prepares the next ones.
// The zero value is ready. Call wait before any other use of the place.
type uploader struct {
	queue  chan func() error // nil while no goroutine runs
	ended  chan struct{}
	failed error // valid once ended is closed
}

// add queues put. It may return the error of an earlier upload, after which no more uploads run.
func (u *uploader) add(put func() error) error {
	if u.queue == nil {
		u.queue, u.ended = make(chan func() error, uploadsAhead), make(chan struct{})
		go u.run()
	}
	select {
	case u.queue <- put:
		return nil
	case <-u.ended:
		return u.wait()
	}
}

func (u *uploader) run() {
	defer close(u.ended)
	for put := range u.queue {
		u.failed = put()
		if u.failed != nil {
			return
		}
	}
}

// wait returns nil when everything is stored.
func (u *uploader) wait() error {
	if u.queue == nil {
		return nil
	}
	close(u.queue)
	<-u.ended
	u.queue = nil
	return u.failed
}
