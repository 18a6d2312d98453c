package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// The load of a usual fleet: each device has a connection of its own, and sends JSON events with QoS 1.
const (
	sensorCount  = 2000
	sensorWindow = 2 // events of one device that may be under way
)

// sensorFields are the fields of an event.
var sensorFields = [...]string{"temperature", "humidity", "pressure", "battery", "rssi"}

// sensors are devices that report at their own pace, or whenever an event is acknowledged.
type sensors struct {
	all     []*sensor
	links   []link
	ctx     context.Context // ends if a connection does
	fail    context.CancelCauseFunc
	workers sync.WaitGroup // the goroutines of the links

	periods      int  // how often sendEach has run
	timeDelivery bool // back ends receive the messages, and ask when each was sent

	saturating atomic.Bool
	reports    atomic.Int64 // sent, each with a reading of every field
	messages   atomic.Int64 // sent
	acked      atomic.Int64
	underWay   atomic.Int64
	drained    chan struct{} // nothing is under way any more

	ackWaits     timings // from a message to its PUBACK, PUBCOMP or HTTP response, except at saturation
	connectWaits timings // from dialling to the PUBACK, of devices that connect for each report
}

// A sensor is one device. Its values are random walks with one decimal place.
type sensor struct {
	fleet  *sensors
	habit  habit
	link   link
	topics []string      // one for the whole report, or one for each field
	next   time.Duration // the moment of its next report, from the start of the coming period

	mu      sync.Mutex // guards the fields below, and keeps its messages in order
	random  *rand.Rand
	tenths  [len(sensorFields)]int
	payload []byte
	sent    int64 // reports

	undelivered sendTimes // of the messages that no back end has received yet
}

// newSensors returns an empty fleet, which the caller must close.
func newSensors(ctx context.Context) *sensors {
	f := &sensors{drained: make(chan struct{}, 1)}
	f.ctx, f.fail = context.WithCancelCause(ctx)
	return f
}

// add adds a device that sends over l. topic returns the topic of an event by its name.
func (f *sensors) add(h habit, l link, topic func(event string) string) {
	s := &sensor{fleet: f, habit: h, link: l, tenths: [...]int{215, 480, 10132, 950, -670}}
	s.random = rand.New(rand.NewPCG(1, uint64(len(f.all))))
	events := []string{"status"}
	if h.fiveTopics {
		events = sensorFields[:]
	}
	for _, event := range events {
		s.topics = append(s.topics, topic(event))
	}
	f.all = append(f.all, s)
}

func (f *sensors) close() {
	f.fail(errClosed)
	for _, l := range f.links {
		l.close()
	}
	f.workers.Wait()
}

// saturate sends events for a while, and returns their number once all are acknowledged.
func (f *sensors) saturate(ctx context.Context, d time.Duration) (int64, error) {
	before := f.acked.Load()
	f.saturating.Store(true)
	for _, s := range f.all {
		for range sensorWindow {
			if err := s.report(); err != nil {
				return 0, err
			}
		}
	}
	err := pause(f.ctx, d)
	f.saturating.Store(false)
	if err == nil {
		err = f.drain(ctx)
	}
	return f.acked.Load() - before, err
}

// sendEach sends the reports of one period, and returns when the period ends.
func (f *sensors) sendEach(period time.Duration) error {
	start := time.Now()
	for _, due := range f.schedule(period) {
		if err := pause(f.ctx, due.moment-time.Since(start)); err != nil {
			return err
		}
		if err := due.sensor.report(); err != nil {
			return err
		}
	}
	return pause(f.ctx, period-time.Since(start))
}

// A dueReport is a sensor's report at a moment within a period.
type dueReport struct {
	moment time.Duration
	sensor *sensor
}

// schedule returns the reports of the coming period in their order. In the first period every sensor
// reports once, so that its channels exist. A sensor on a timer then keeps its random moment.
// The others become a Poisson process with one report a period on average.
func (f *sensors) schedule(period time.Duration) []dueReport {
	first := f.periods == 0
	random := rand.New(rand.NewPCG(2, uint64(f.periods)))
	gap := func() time.Duration { return time.Duration(random.ExpFloat64() * float64(period)) }
	f.periods++
	var reports []dueReport
	for _, s := range f.all {
		if first {
			s.next = time.Duration(random.Int64N(int64(period)))
		}
		for s.next < period {
			reports = append(reports, dueReport{s.next, s})
			switch {
			case !s.habit.random:
				s.next += period
			case first:
				s.next = period + gap()
			default:
				s.next += gap()
			}
		}
		s.next -= period
	}
	slices.SortFunc(reports, func(a, b dueReport) int { return cmp.Compare(a.moment, b.moment) })
	return reports
}

// sendLast has the first sensor send one event, and returns how many it has sent in all.
func (f *sensors) sendLast(ctx context.Context) (int64, error) {
	first := f.all[0]
	if err := first.report(); err != nil {
		return 0, err
	}
	if err := f.drain(ctx); err != nil {
		return 0, err
	}
	first.mu.Lock()
	defer first.mu.Unlock()
	return first.sent, nil
}

// drain waits until all events are acknowledged.
func (f *sensors) drain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for f.underWay.Load() > 0 {
		select {
		case <-f.drained:
		case <-f.ctx.Done():
			return context.Cause(f.ctx)
		case <-ctx.Done():
			return fmt.Errorf("%d events are not acknowledged: %w", f.underWay.Load(), ctx.Err())
		}
	}
	return nil
}

// acknowledged counts the acknowledgement of a message. At saturation it sends the next report in its place.
func (s *sensor) acknowledged(sent time.Time) error {
	f := s.fleet
	f.acked.Add(1)
	if !f.saturating.Load() {
		f.ackWaits.add(time.Since(sent))
	} else if err := s.report(); err != nil {
		return err
	}
	if f.underWay.Add(-1) == 0 {
		select {
		case f.drained <- struct{}{}:
		default:
		}
	}
	return nil
}

// report sends the next five readings: as one JSON object, or as five bare numbers without a pause between them.
func (s *sensor) report() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent++
	s.fleet.reports.Add(1)
	for i := range s.tenths {
		s.tenths[i] += s.random.IntN(5) - 2
	}
	if !s.habit.fiveTopics {
		s.payload = s.appendObject(s.payload[:0])
		return s.send(s.topics[0])
	}
	for i, topic := range s.topics {
		s.payload = s.appendValue(s.payload[:0], i)
		if err := s.send(topic); err != nil {
			return err
		}
	}
	return nil
}

// send sends s.payload. The caller holds s.mu.
func (s *sensor) send(topic string) error {
	f := s.fleet
	f.messages.Add(1)
	if s.habit.guarantee != atMostOnce {
		f.underWay.Add(1)
	}
	if f.timeDelivery {
		s.undelivered.push(time.Now())
	}
	return s.link.send(s, topic, s.payload)
}

func (s *sensor) appendObject(b []byte) []byte {
	b = append(b, '{')
	for i, field := range sensorFields {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, '"')
		b = append(b, field...)
		b = append(b, `":`...)
		b = s.appendValue(b, i)
	}
	return append(b, '}')
}

func (s *sensor) appendValue(b []byte, field int) []byte {
	return strconv.AppendFloat(b, float64(s.tenths[field])/10, 'f', -1, 64)
}
