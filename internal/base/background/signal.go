package background

// A Signal wakes a job. It holds one notification, so one that arrives before or during a run is not lost,
// and many cause only one more run.
type Signal chan struct{}

// NewSignal returns a Signal without a notification.
func NewSignal() Signal { return make(Signal, 1) }

// Notify never blocks. Call it after the commit that the job is to see.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}
