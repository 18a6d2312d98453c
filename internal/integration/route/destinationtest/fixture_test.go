package destinationtest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/test/framework/faultproxy"
)

// start is when the first test message was received.
var start = time.Now().Truncate(time.Hour).Add(-time.Hour)

// A fixture is an empty table, topic or folder on a server.
type fixture struct {
	t      *testing.T
	kind   destination.Kind
	config destination.Config

	// arrived returns what the server holds, in the order of arrival if it keeps one.
	arrived func() []arrival
	// spoil changes a message so that the server refuses it. It is nil if the server takes everything.
	spoil func(m *destination.Message)
}

// An arrival is what every destination keeps of a test message.
type arrival struct {
	N             int
	Topic, Device string
	Millis        int64
}

func uniqueName() string { return "t" + strings.ToLower(rand.Text()[:12]) }

func newConfig(address string) destination.Config {
	return destination.Config{Route: uniqueName(), URL: require.Value(url.Parse(address)), Dial: new(net.Dialer).DialContext, State: new(memoryState)}
}

// A memoryState is a destination.StateStore.
type memoryState struct{ state []byte }

func (m *memoryState) Load(context.Context) ([]byte, error) { return m.state, nil }

func (m *memoryState) Save(_ context.Context, state []byte) error {
	m.state = state
	return nil
}

// wantDelay checks what an error says about the next attempt.
func (f fixture) wantDelay(err error, after time.Duration, smaller bool) {
	f.t.Helper()
	if delay, ok := errors.AsType[*destination.Delay](err); !ok || delay.After != after || delay.Smaller != smaller {
		f.t.Errorf("%v is %#v, want a delay of %v with Smaller %v", err, delay, after, smaller)
	}
}

// message returns test message n, whose offset is n. Several share a millisecond.
func message(n int) destination.Message {
	device := fmt.Sprint("d", n%3)
	return destination.Message{
		ID: fmt.Sprint("m", n), Offset: uint64(n), Time: start.Add(time.Duration(n/10) * time.Millisecond), QoS: 1,
		Topic: "site/" + device, Type: "pump", Device: device,
		Payload: fmt.Appendf(nil, `{"n": %d}`, n), Readings: []reading.Value{{Channel: "n", Number: float64(n)}},
	}
}

// messages returns the test messages from first to last.
func messages(first, last int) []destination.Message {
	var all []destination.Message
	for n := first; n <= last; n++ {
		all = append(all, message(n))
	}
	return all
}

func at(offset int) destination.Position {
	return destination.Position{Epoch: "first", Offset: uint64(offset)}
}

func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// through returns the same fixture behind a new proxy.
func (f fixture) through() (fixture, *faultproxy.Proxy) {
	proxy := faultproxy.New(f.t)
	f.config.Dial = proxy.Dial
	return f, proxy
}

// open returns an open destination that is closed with the test, and its position.
func (f fixture) open() (destination.Destination, destination.Position) {
	f.t.Helper()
	d := f.kind.New(f.config)
	f.t.Cleanup(func() { f.close(d) })
	position, err := d.Open(limited(f.t))
	if err != nil {
		f.t.Fatalf("open: %v", err)
	}
	return d, position
}

func (f fixture) close(d destination.Destination) {
	if err := d.Close(); err != nil {
		f.t.Errorf("close: %v", err)
	}
}

// write delivers a batch, and returns the reasons of its rejections by index.
func (f fixture) write(d destination.Destination, upto int, batch ...destination.Message) map[int]string {
	f.t.Helper()
	reasons := map[int]string{}
	reject := func(_ context.Context, rejections []destination.Rejection) error {
		if len(reasons) > 0 || !slices.IsSortedFunc(rejections, func(a, b destination.Rejection) int { return a.Index - b.Index }) {
			f.t.Errorf("rejections must come once and in order: %v after %v", rejections, reasons)
		}
		for _, r := range rejections {
			reasons[r.Index] = r.Reason
		}
		return nil
	}
	if err := d.Write(limited(f.t), destination.Batch{Messages: batch, Upto: at(upto), Reject: reject}); err != nil {
		f.t.Fatalf("write: %v", err)
	}
	return reasons
}

// deliver opens the destination and writes one batch. want has a part of the reason for each index that must be rejected.
func (f fixture) deliver(want map[int]string, batch ...destination.Message) {
	f.t.Helper()
	d, _ := f.open()
	got := f.write(d, len(batch), batch...)
	if len(got) != len(want) {
		f.t.Errorf("rejected %v, want %v", got, want)
	}
	for i, part := range want {
		if got[i] == "" || !strings.Contains(got[i], part) {
			f.t.Errorf("message %d was rejected with %q, want %q", i, got[i], part)
		}
	}
}

// failsToOpen checks that Open fails with a message for the owner that has part in it.
func (f fixture) failsToOpen(part string) {
	f.t.Helper()
	d := f.kind.New(f.config)
	defer f.close(d)
	_, err := d.Open(limited(f.t))
	f.wantError(err, part)
}

func (f fixture) wantError(err error, part string) {
	f.t.Helper()
	if errs.Message(err) == "" || !strings.Contains(errs.Message(err), part) {
		f.t.Fatalf("got %q (%v), want a message with %q", errs.Message(err), err, part)
	}
	if secret := f.config.Secret.Reveal(); secret != "" && strings.Contains(err.Error(), secret) {
		f.t.Errorf("the error has the secret: %v", err)
	}
}

// holds checks that exactly these messages have arrived, each once, and in order for each topic if there are transactions.
func (f fixture) holds(written ...destination.Message) {
	f.t.Helper()
	var want []arrival
	for _, m := range written {
		want = append(want, arrival{N: int(m.Offset), Topic: m.Topic, Device: m.Device, Millis: m.Time.UnixMilli()})
	}
	got := f.arrived()
	if !f.kind.Transactional {
		slices.SortFunc(got, func(a, b arrival) int { return a.N - b.N })
	}
	byTopic := func(a, b arrival) int { return strings.Compare(a.Topic, b.Topic) }
	slices.SortStableFunc(got, byTopic)
	slices.SortStableFunc(want, byTopic)
	if !slices.Equal(got, want) {
		f.t.Fatalf("%d arrived, want %d:\n got %v\nwant %v", len(got), len(want), got[:min(len(got), 50)], want[:min(len(want), 50)])
	}
}
