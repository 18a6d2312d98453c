package modbus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

func output(t *testing.T, scheme, keys string) *plan.Output {
	t.Helper()
	list, err := plan.ParseWritable("sources: [{name: s, address: '" + scheme + "://drive', points: [{name: p, " + keys + "}]}]")
	require.OK(t, err)
	return &list.Outputs[0]
}

func TestWriteRequests(t *testing.T) {
	const wide = "holding: 4, min: -2e9, max: 2e9, "
	for _, x := range [][3]string{
		{"coil: 172", "true", "01 05 00 AC FF 00"},
		{"coil: 172", "false", "01 05 00 AC 00 00"},
		{"coil: 172, function: 15", "true", "01 0F 00 AC 00 01 01 01"},
		{"holding: 8192, type: uint16, min: 0, max: 9", "1", "01 06 20 00 00 01"},
		{"holding: 1, type: int16, min: -100, max: 0", "-100", "01 06 00 01 FF 9C"},
		{"holding: 1, type: int16, min: -100, max: 0, function: 16, order: BADC", "-100", "01 10 00 01 00 01 02 9C FF"},
		{wide + "type: int32, order: ABCD", "305419896", "01 10 00 04 00 02 04 12 34 56 78"},
		{wide + "type: int32, order: CDAB", "305419896", "01 10 00 04 00 02 04 56 78 12 34"},
		{wide + "type: int32, order: BADC", "305419896", "01 10 00 04 00 02 04 34 12 78 56"},
		{wide + "type: int32, order: DCBA", "305419896", "01 10 00 04 00 02 04 78 56 34 12"},
		{wide + "type: float32, order: CDAB", "12.34", "01 10 00 04 00 02 04 70 A4 41 45"},
		{wide + "type: int64, order: CDAB", "-2", "01 10 00 04 00 04 08 FF FE FF FF FF FF FF FF"},
		{wide + "type: float64, order: DCBA", "1.5", "01 10 00 04 00 04 08 00 00 00 00 00 00 F8 3F"},
	} {
		o := output(t, plan.ModbusTCP, x[0])
		raw, err := o.Raw(x[1])
		require.OK(t, err)
		if got := fmt.Sprintf("% X", []byte(newWriteRequest(o, raw))); got != x[2] {
			t.Errorf("%s = %s: got %s, want %s", x[0], x[1], got, x[2])
		}
	}
}

// A drive is a device whose register holds 7, and that answers a write as a test wants.
type drive struct {
	answer  func(confirmation []byte) []byte // nil: it confirms
	echo    bool                             // its adapter returns each request
	hangsUp bool                             // after each answer
	drops   bool                             // the connection, instead of answering a write
	latency time.Duration
	writes  atomic.Int32
}

func (d *drive) serve(c net.Conn, isTCP bool) {
	defer c.Close()
	for {
		frame := make([]byte, 256)
		n, err := c.Read(frame)
		if err != nil {
			return
		}
		frame = frame[:n]
		q := frame
		if isTCP {
			q = frame[6:]
		}
		if d.echo {
			_, _ = c.Write(frame) // the agent may have hung up
		}
		answer := []byte{q[0], q[1], 2, 0, 7}
		if q[1] != byte(plan.Holding) {
			d.writes.Add(1)
			if d.drops {
				return
			}
			answer = slices.Clone(q[:confirmedBytes])
			if d.answer != nil {
				answer = d.answer(answer)
			}
		}
		time.Sleep(usualLatency + d.latency)
		switch {
		case answer == nil:
		case isTCP:
			_, _ = c.Write(writeRequest(answer).tcp(binary.BigEndian.Uint16(frame)))
		default:
			_, _ = c.Write(withChecksum(answer))
		}
		if d.hangsUp {
			return
		}
	}
}

// write writes once with a command that has half a second left. before may use the bus first.
func (d *drive) write(t *testing.T, scheme string, before func(Output)) (err error) {
	synctest.Test(t, func(t *testing.T) {
		o := output(t, scheme, "holding: 0, type: uint16, min: 0, max: 9")
		bus := NewBus(*o.Source)
		bus.dial = func(context.Context, time.Duration) (line, error) {
			ours, theirs := net.Pipe()
			go d.serve(theirs, scheme == plan.ModbusTCP)
			return ours, nil
		}
		register := Output{bus, o}
		if before != nil {
			before(register)
		}
		deadline := time.Now().Add(500 * time.Millisecond)
		_, err = register.Write(t.Context(), uint64(3), plan.Permit{Deadline: deadline, Check: func() error {
			if time.Now().After(deadline) {
				return errors.New("too late")
			}
			return nil
		}})
		if value, err := register.Read(t.Context()); value != uint64(7) {
			t.Errorf("after the write, reading gives %v, %v", value, err)
		}
		bus.Close()
		time.Sleep(time.Minute)
	})
	return err
}

func TestWriteIsSentAtMostOnce(t *testing.T) {
	refuse := func(code byte) func([]byte) []byte {
		return func(q []byte) []byte { return []byte{q[0], q[1] | 0x80, code} }
	}
	silence := func([]byte) []byte { return nil }
	readOnce := func(o Output) { _, _ = o.Read(context.Background()) }
	for _, scheme := range []string{plan.ModbusTCP, plan.ModbusRTU} {
		for name, x := range map[string]struct {
			drive  *drive
			before func(Output)
			writes int32
			want   string
		}{
			"confirmed":         {&drive{}, nil, 1, "<nil>"},
			"idle connection":   {&drive{hangsUp: true}, readOnce, 1, "<nil>"},
			"no answer":         {&drive{answer: silence}, readOnce, 1, "unknown"},
			"connection lost":   {&drive{drops: true}, readOnce, 1, "unknown"},
			"other address":     {&drive{answer: func(q []byte) []byte { return []byte{q[0], q[1], 0, 1, 0, 3} }}, nil, 1, "unknown"},
			"other function":    {&drive{answer: refuse(1)}, nil, 1, "the device does not take function 6"},
			"bad value":         {&drive{answer: refuse(3)}, nil, 1, "the device does not take this value"},
			"device failure":    {&drive{answer: refuse(4)}, nil, 1, "unknown"},
			"gateway's timeout": {&drive{answer: refuse(11)}, nil, 1, "unknown"},
			"slow device":       {&drive{latency: 600 * time.Millisecond}, nil, 0, "too late"},
			"busy line": {&drive{latency: 600 * time.Millisecond}, func(o Output) {
				go readOnce(o)
				synctest.Wait()
			}, 0, "the command expired while the line was busy"},
			"echo":               {&drive{echo: true}, nil, 1, "<nil>"},
			"echo and no answer": {&drive{echo: true, answer: silence}, nil, 1, "unknown"},
			"echo and a refusal": {&drive{echo: true, answer: refuse(2)}, nil, 1, "the device does not let this address"},
		} {
			if x.drive.echo && scheme == plan.ModbusTCP {
				continue
			}
			err := x.drive.write(t, scheme, x.before)
			got := fmt.Sprint(err)
			if errors.Is(err, plan.ErrUnconfirmed) {
				got = "unknown"
			}
			if !strings.HasPrefix(got, x.want) || x.drive.writes.Load() != x.writes {
				t.Errorf("%s, %s: %v after %d writes, want %q after %d", scheme, name, err, x.drive.writes.Load(), x.want, x.writes)
			}
		}
	}
}

func TestConfigurationCannotChangeTheProtocolOfAWrite(t *testing.T) {
	bus := NewBus(*output(t, plan.ModbusRTU, "coil: 0").Source)
	if _, err := bus.Output(output(t, plan.ModbusTCP, "coil: 0")); err == nil {
		t.Error("an output for Modbus TCP is accepted on a bus for RTU")
	}
}

func FuzzWriteAnswer(f *testing.F) {
	q := writeRequest{1, 6, 0, 1, 0, 3}
	f.Add(q.rtu(), false)
	f.Add(slices.Concat(q.rtu(), []byte{0}, withChecksum([]byte{1, 0x86, 2})), true)
	f.Fuzz(func(t *testing.T, b []byte, echoes bool) {
		copies := strings.Count(string(b), string(q[:4]))
		if q.readRTU(thenSilent(b), echoes) == nil && (copies == 0 || echoes && copies == 1) {
			t.Errorf("%x counts as a confirmation", b)
		}
	})
}
