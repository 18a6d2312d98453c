package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// The load of a usual fleet: each device has a connection of its own, and sends JSON events with QoS 1.
const (
	sensorCount  = 2000
	sensorWindow = 2 // events of one device that may be under way
)

// sensorFields are the fields of an event.
var sensorFields = [...]string{"temperature", "humidity", "pressure", "battery", "rssi"}

// sensors are devices that send their next event whenever one is acknowledged.
type sensors struct {
	all     []*sensor
	ctx     context.Context // ends if a connection does
	fail    context.CancelCauseFunc
	readers sync.WaitGroup

	sending  atomic.Bool
	acked    atomic.Int64
	underWay atomic.Int64
	drained  chan struct{} // nothing is under way any more

	mu    sync.Mutex // guards waits
	waits []int64
}

// A sensor is one device. Its values are random walks with one decimal place.
type sensor struct {
	fleet      *sensors
	c          *client
	timedSince atomic.Pointer[time.Time] // when sendEach sent the event that is under way

	mu      sync.Mutex // guards the fields below
	random  *rand.Rand
	tenths  [len(sensorFields)]int
	publish mqtt.Publish
	packet  []byte
	sent    int64
}

// startSensors makes sensors of clients, which it closes in the end.
func startSensors(ctx context.Context, clients []*client, topic func(int) string) *sensors {
	f := &sensors{drained: make(chan struct{}, 1)}
	f.ctx, f.fail = context.WithCancelCause(ctx)
	for i, c := range clients {
		s := &sensor{fleet: f, c: c, random: rand.New(rand.NewPCG(1, uint64(i))), tenths: [...]int{215, 480, 10132, 950, -670}}
		s.publish = mqtt.Publish{QoS: 1, Topic: []byte(topic(i))}
		f.all = append(f.all, s)
		f.readers.Go(func() {
			if err := c.read(s); err != nil {
				f.fail(fmt.Errorf("a device's connection ended: %w", err))
			}
		})
	}
	return f
}

func (f *sensors) close() {
	for _, s := range f.all {
		_ = s.c.leave() // the server may have ended it
	}
	f.fail(errClosed)
	f.readers.Wait()
}

// saturate sends events for a while, and returns their number once all are acknowledged.
func (f *sensors) saturate(ctx context.Context, d time.Duration) (int64, error) {
	before := f.acked.Load()
	f.sending.Store(true)
	for _, s := range f.all {
		for range sensorWindow {
			f.underWay.Add(1)
			if err := s.send(); err != nil {
				return 0, err
			}
		}
	}
	err := pause(f.ctx, d)
	f.sending.Store(false)
	if err == nil {
		err = f.drain(ctx)
	}
	return f.acked.Load() - before, err
}

// sendEach has each sensor send one event within a period, and returns at the end of that.
// A sensor's moment is random, and the same in every period.
func (f *sensors) sendEach(period time.Duration) error {
	start := time.Now()
	random := rand.New(rand.NewPCG(2, 0))
	moments := make([]time.Duration, len(f.all))
	for i := range moments {
		moments[i] = time.Duration(random.Int64N(int64(period)))
	}
	slices.Sort(moments)
	for i, s := range f.all {
		if err := pause(f.ctx, moments[i]-time.Since(start)); err != nil {
			return err
		}
		f.underWay.Add(1)
		s.timedSince.Store(new(time.Now()))
		if err := s.send(); err != nil {
			return err
		}
	}
	return pause(f.ctx, period-time.Since(start))
}

// takeWaits returns how many nanoseconds the events of sendEach have waited for their PUBACK, and forgets them.
func (f *sensors) takeWaits() []int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	waits := f.waits
	f.waits = nil
	return waits
}

// sendLast has the first sensor send one event, and returns how many it has sent in all.
func (f *sensors) sendLast(ctx context.Context) (int64, error) {
	first := f.all[0]
	f.underWay.Add(1)
	if err := first.send(); err != nil {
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

// handle counts an acknowledgement, and sends the next event in its place.
func (s *sensor) handle(_ *client, h mqtt.Header, _ []byte) error {
	if h.Type != mqtt.PUBACK {
		return fmt.Errorf("a device got %v", h.Type)
	}
	f := s.fleet
	f.acked.Add(1)
	if f.sending.Load() {
		return s.send()
	}
	if sent := s.timedSince.Swap(nil); sent != nil {
		f.mu.Lock()
		f.waits = append(f.waits, int64(time.Since(*sent)))
		f.mu.Unlock()
	}
	if f.underWay.Add(-1) == 0 {
		select {
		case f.drained <- struct{}{}:
		default:
		}
	}
	return nil
}

// send writes the next event, in a TLS record of its own.
func (s *sensor) send() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	payload := append(s.publish.Payload[:0], '{')
	for i, field := range sensorFields {
		if i > 0 {
			payload = append(payload, ',')
		}
		s.tenths[i] += s.random.IntN(5) - 2
		payload = append(payload, '"')
		payload = append(payload, field...)
		payload = append(payload, `":`...)
		payload = strconv.AppendFloat(payload, float64(s.tenths[i])/10, 'f', -1, 64)
	}
	s.publish.Payload = append(payload, '}')
	s.sent++
	s.publish.PacketID = uint16(s.sent%1000 + 1)
	s.packet = s.publish.Append(s.packet[:0], version)
	_, err := s.c.tls.Write(s.packet)
	return s.c.unlessLeaving(err)
}
