package modbus

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

const usualLatency = 10 * time.Millisecond

// A delivery is bytes that a device sends after a delay.
type delivery struct {
	after time.Duration
	bytes []byte
}

// A meter is a device whose register n holds n+100. It sends its answers in order.
type meter struct {
	warmUp, pause time.Duration // for which it is deaf after a connect, and after an answer
	// wire says what the line delivers for the nth request and its answer. nil: the answer.
	wire     func(n int, request, answer []byte) []delivery
	equal    bool // wire makes all registers equal
	requests int
	ignored  int
}

func (m *meter) serve(c net.Conn, isTCP bool) {
	outgoing := make(chan delivery, 100)
	defer close(outgoing)
	go func() {
		for d := range outgoing {
			time.Sleep(d.after)
			_, _ = c.Write(d.bytes) // the agent may have hung up
		}
	}()
	deaf := time.Now().Add(m.warmUp)
	for {
		frame, header := make([]byte, 8), 0
		if isTCP {
			frame, header = make([]byte, 12), 6
		}
		if _, err := io.ReadFull(c, frame); err != nil {
			return
		}
		if time.Now().Before(deaf) {
			m.ignored++
			continue
		}
		deaf = time.Now().Add(usualLatency + m.pause)
		q := frame[header:]
		answer := binary.BigEndian.AppendUint16([]byte{q[0], q[1], 2}, binary.BigEndian.Uint16(q[2:])+100)
		if isTCP {
			answer = slices.Concat(frame[:4], []byte{0, 5}, answer)
		} else {
			answer = binary.LittleEndian.AppendUint16(answer, crc(answer))
		}
		deliveries := []delivery{{usualLatency, answer}}
		if m.wire != nil {
			deliveries = m.wire(m.requests, frame, answer)
		}
		m.requests++
		for _, d := range deliveries {
			outgoing <- d
		}
	}
}

// poll reads three registers a number of times, and returns how many values it got. Each
// must be that of its own register. between is called before each poll.
func (m *meter) poll(t *testing.T, scheme, keys string, polls int, between func(*Bus)) (values int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		x, err := plan.Parse("sources: [{name: m, address: '" + scheme + "://meter', " + keys +
			" points: [{name: a, holding: 0}, {name: b, holding: 10}, {name: c, holding: 20}]}]")
		require.OK(t, err)
		p := Poller{Source: x.Sources[0], Bus: NewBus(x.Sources[0])}
		p.Bus.dial = func(context.Context, time.Duration) (line, error) {
			ours, theirs := net.Pipe()
			go m.serve(theirs, scheme == plan.ModbusTCP)
			return ours, nil
		}
		for range polls {
			if between != nil {
				between(p.Bus)
			}
			samples, _ := p.poll(t.Context()) // an error is a gap
			for _, s := range samples {
				if s.Fault != "" {
					continue
				}
				values++
				if want := uint64(p.Source.Points[s.Point].Register + 100); s.Value != want && !m.equal {
					t.Errorf("register %v reads %v", want-100, s.Value)
				}
			}
			time.Sleep(time.Second)
		}
		p.Bus.Close()
		time.Sleep(time.Minute) // for the deliveries that are under way
	})
	return values
}

// once returns a wire that delivers otherwise for one request.
func once(when int, fault func(answer []byte) []delivery) func(int, []byte, []byte) []delivery {
	return func(n int, _, answer []byte) []delivery {
		if n == when {
			return fault(answer)
		}
		return []delivery{{usualLatency, answer}}
	}
}

// Whenever a spare answer arrives, it lands on no other point, and reading goes on.
func TestLateAndDoubledAnswers(t *testing.T) {
	for _, scheme := range []string{plan.ModbusTCP, plan.ModbusRTU} {
		delays := []time.Duration{
			0,
			time.Millisecond,
			5 * time.Millisecond,
			100 * time.Millisecond,
			1010 * time.Millisecond,
			1500 * time.Millisecond,
			2500 * time.Millisecond,
		}
		for _, delay := range delays {
			for when := range 6 {
				late := &meter{wire: once(when, func(answer []byte) []delivery { return []delivery{{delay, answer}} })}
				doubled := &meter{wire: once(when, func(answer []byte) []delivery { return []delivery{{usualLatency, answer}, {delay, answer}} })}
				for name, m := range map[string]*meter{"late": late, "doubled": doubled} {
					if values := m.poll(t, scheme, "", 30, nil); values < 70 || t.Failed() {
						t.Fatalf("%s, answer %d %s by %v: %d of 90 values", scheme, when, name, delay, values)
					}
				}
			}
		}
	}
}

// A copy of an answer can also come after the next one.
func TestAnswerDoubledOutOfOrder(t *testing.T) {
	var answers [][]byte
	m := &meter{wire: func(n int, _, answer []byte) []delivery {
		answers = append(answers, answer)
		if n == 5 {
			return []delivery{{time.Millisecond, answers[3]}, {usualLatency, answer}}
		}
		return []delivery{{usualLatency, answer}}
	}}
	if values := m.poll(t, plan.ModbusRTU, "", 5, nil); values != 15 {
		t.Errorf("%d of 15 values", values)
	}
}

// Registers that really are equal are read, and mostly asked for once.
func TestEqualAnswers(t *testing.T) {
	first := []byte{1, 3, 2, 0, 100}
	first = binary.LittleEndian.AppendUint16(first, crc(first))
	m := &meter{equal: true, wire: func(int, []byte, []byte) []delivery { return []delivery{{usualLatency, first}} }}
	if values := m.poll(t, plan.ModbusRTU, "", 10, nil); values != 30 || m.requests > 33 {
		t.Errorf("%d of 30 values from %d requests", values, m.requests)
	}
}

// On a line that loses, garbles, delays and doubles answers, there are gaps but no wrong values.
func TestBadLine(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // it must be repeatable
		m := &meter{wire: func(_ int, _, answer []byte) []delivery {
			switch random.IntN(40) {
			case 0:
				return nil
			case 1:
				garbled := bytes.Clone(answer)
				garbled[random.IntN(len(garbled))] ^= 4
				return []delivery{{usualLatency, garbled}}
			case 2:
				return []delivery{{time.Duration(random.IntN(1900)) * time.Millisecond, answer}}
			case 3:
				return []delivery{{usualLatency, answer}, {time.Duration(random.IntN(20)) * time.Millisecond, answer}}
			}
			return []delivery{{usualLatency, answer}}
		}}
		if values := m.poll(t, plan.ModbusRTU, "", 100, nil); values < 240 || t.Failed() {
			t.Fatalf("seed %d: %d of 300 values", seed, values)
		}
	}
}

func TestBytesAroundTheAnswer(t *testing.T) {
	for name, wire := range map[string]func(q, a []byte) []byte{
		"an echo":            func(q, a []byte) []byte { return slices.Concat(q, a) },
		"zeros":              func(_, a []byte) []byte { return slices.Concat([]byte{0}, a, []byte{0}) },
		"noise, and an echo": func(q, a []byte) []byte { return slices.Concat([]byte{0xFF}, q, []byte{0xFE}, a) },
		"noise at the end":   func(_, a []byte) []byte { return slices.Concat(a, []byte{0xFF}) },
	} {
		m := &meter{wire: func(_ int, q, a []byte) []delivery { return []delivery{{usualLatency, wire(q, a)}} }}
		if values := m.poll(t, plan.ModbusRTU, "", 5, nil); values != 15 {
			t.Errorf("with %s: %d of 15 values", name, values)
		}
	}
}

func TestDevicesThatNeedAPause(t *testing.T) {
	for _, scheme := range []string{plan.ModbusTCP, plan.ModbusRTU} {
		m := &meter{pause: 40 * time.Millisecond}
		if values := m.poll(t, scheme, "", 15, nil); values != 45 || m.ignored > 5 {
			t.Errorf("%s, a pause that is learned: %d of 45 values, %d requests ignored", scheme, values, m.ignored)
		}
		m = &meter{warmUp: 1500 * time.Millisecond}
		reconnect := func(b *Bus) {
			if b.warm {
				b.hangUp()
			}
		}
		if values := m.poll(t, scheme, "", 15, reconnect); values < 42 || m.ignored > 1 {
			t.Errorf("%s, a delay that is learned: %d of 45 values, %d requests ignored", scheme, values, m.ignored)
		}
		m = &meter{warmUp: 8 * time.Second, pause: 600 * time.Millisecond}
		if values := m.poll(t, scheme, "connect_delay: 8s, pause: 600ms,", 5, nil); values != 15 || m.ignored > 0 {
			t.Errorf("%s, configured: %d of 15 values, %d requests ignored", scheme, values, m.ignored)
		}
	}
}

func TestSlowPollKeepsTheTimesOfEarlyValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := sourceWith(t, "pause: 700ms,", "{name: a, holding: 0}, {name: b, holding: 10}, {name: c, holding: 20}")
		p := Poller{Source: source, Bus: NewBus(source)}
		defer p.Bus.Close()
		p.Bus.dial = func(context.Context, time.Duration) (line, error) {
			ours, theirs := net.Pipe()
			go new(meter).serve(theirs, true)
			return ours, nil
		}
		began := time.Now()
		samples, err := p.poll(t.Context())
		if err != nil || samples[0].Time.Sub(began) != usualLatency || !samples[1].Time.IsZero() || !samples[2].Time.IsZero() {
			t.Errorf("%+v, %v", samples, err)
		}
	})
}
