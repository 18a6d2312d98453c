package netpoll

import (
	"runtime"
	"sync/atomic"
	"time"
)

// A Worker serves connections that can be read.
type Worker struct {
	p         *Poller
	leading   bool // it may wait
	extra     bool // watch has started it, and it goes when another waits
	busy      bool // it counts as active
	blocked   bool // another has taken its place
	departs   bool // it sees to departures only
	events    events
	next      int
	begun     time.Time     // when it began with what it serves
	yielded   time.Time     // when it let others run
	usualWait time.Duration // a moving average of its waits
}

// Block says that the caller may have to wait. It may from then on: another worker
// goes on with the other connections.
func (w *Worker) Block() {
	if w.blocked {
		return
	}
	w.blocked = true
	if w.departs {
		w.p.wg.Go(w.p.seeOff)
		return
	}
	w.p.start(&Worker{p: w.p, leading: w.leading, extra: w.extra, busy: w.busy, events: w.events, next: w.next, begun: w.begun, usualWait: w.usualWait})
}

// Blocked reports whether Block was called: another worker goes on, and the caller
// may wait.
func (w *Worker) Blocked() bool { return w.blocked }

func (w *Worker) work() {
	for {
		if !w.busy && !w.wait() {
			return
		}
		w.serve()
		if w.blocked {
			return
		}
		if w.more() {
			continue
		}
		w.p.flush(w)
		w.busy = false
		w.p.rest()
	}
}

// wait waits for connections that can be read, when it is the worker's turn to. It
// reports false if the worker is to end.
func (w *Worker) wait() bool {
	p := w.p
	if !w.leading {
		<-p.lead
		w.leading = true
	}
	if w.extra && p.waiting.Load() > 0 {
		return false
	}
	p.waits.Add(1)
	p.waiting.Add(1)
	err := w.gather()
	p.waiting.Add(-1)
	p.resumeWatch()
	if err != nil {
		w.handOn() // the next one ends likewise
		return false
	}
	p.active.Add(1)
	w.busy = true
	w.share(w.events.n)
	return true
}

// turn is less than the 10 ms after which Go's monitor takes a processor from a
// goroutine that was never off it, also if it waits in the system. It would do so
// again and again, and look every 20 µs whether it has to.
const turn = 7 * time.Millisecond

// parkFrom is the usual wait from which a worker parks.
const parkFrom = 4 * time.Millisecond

// gather takes what is there, and waits if that is nothing. While waits are short, it waits in the system
// and holds a processor of Go's scheduler: who is parked instead wakes three threads for each message.
// Long waits are cheaper parked, because Go's monitor polls for as long as a processor is held.
func (w *Worker) gather() error {
	p := w.p
	w.next = 0
	if w.events.n > 1 && w.events.look(&p.epoll) { // there was more than one, so there may be more
		w.begun = time.Now()
		p.load.note(w.begun, 0)
		return nil
	}
	asked := time.Now()
	err := w.await(asked)
	w.begun = time.Now()
	waited := w.begun.Sub(asked)
	w.usualWait += (min(waited, 4*parkFrom) - w.usualWait) / 8
	p.load.note(w.begun, waited)
	return err
}

// await waits for events.
func (w *Worker) await(now time.Time) error {
	p := w.p
	if w.usualWait >= parkFrom {
		p.epoll.park()
		if w.events.look(&p.epoll) {
			return nil
		}
	}
	if now.Sub(w.yielded) > turn {
		w.yielded = now
		runtime.Gosched()
	}
	return w.events.wait(&p.epoll)
}

// serve serves the connections that can be read.
func (w *Worker) serve() {
	for w.next < w.events.n && !w.blocked {
		w.next++
		fd, over := w.events.at(w.next - 1)
		c := w.p.conns.get(fd)
		if c == nil {
			continue
		}
		c.look()
		if over {
			c.over.Store(true)
			if w.events.n >= share {
				w.p.depart(c)
				continue
			}
		}
		c.run(w)
	}
}

// more takes what came while others were served, if there were others: what they all
// have for the same receiver is then written at one time.
func (w *Worker) more() bool {
	if w.events.n < 2 || time.Since(w.begun) > patience {
		return false
	}
	w.next = 0
	return w.events.look(&w.p.epoll)
}

// share lets another worker wait if this one has n things to do and another is
// needed, or if it will be long.
func (w *Worker) share(n int) {
	if n >= share && w.p.active.Load() < w.p.load.crew.Load() || n > batch {
		w.handOn()
	}
}

// handOn lets another worker wait.
func (w *Worker) handOn() {
	if !w.leading {
		return
	}
	w.leading = false
	select {
	case w.p.lead <- struct{}{}:
	default: // there is one too many, since watch made one
	}
}

// A load tells how many workers are needed: one more when hardly ever one waits, one
// less when nearly always one does. A second one costs more than it does as long as
// the first has time.
type load struct {
	crew  atomic.Int32 // workers that may serve at one time
	most  int32
	since atomic.Int64 // in Unix nanoseconds
	spare atomic.Int64 // of the time since then, in which one waited
}

func (l *load) start(most int, now time.Time) {
	l.most = int32(most)
	l.crew.Store(1)
	l.since.Store(now.UnixNano())
}

// span is how long the load is watched before the crew changes.
const span = 10 * time.Millisecond

// note notes that a worker has waited for so long until now.
func (l *load) note(now time.Time, waited time.Duration) {
	at := now.UnixNano()
	spare, since := time.Duration(l.spare.Add(int64(waited))), l.since.Load()
	passed := time.Duration(at - since)
	if passed < span || !l.since.CompareAndSwap(since, at) {
		return
	}
	l.spare.Store(0)
	switch crew := l.crew.Load(); {
	case spare < passed/10:
		l.crew.Store(min(crew+1, l.most))
	case spare > passed/10*9:
		l.crew.Store(max(crew-1, 1))
	}
}
