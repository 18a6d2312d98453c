package opcua

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// writeNode writes a value in a new session, and returns what the node then holds.
func writeNode(t *testing.T, source, address, node, kind, value string, check func() error) (string, error) {
	s := newServer(source, address, "security: none, timeout: 1m", node)
	keys := "type: " + kind + ", min: 0, max: 100"
	if kind == "uint64" {
		keys = "type: uint64, min: 0, max: 18446744073709551615"
	}
	text := fmt.Sprintf("sources: [{name: s, address: 'opc.tcp://%s', security: none, points: [{name: p, node: %q, %s}]}]", address, s.Source.Points[0].Node, keys)
	o := &require.Value(plan.ParseWritable(text)).Outputs[0]
	output, err := s.Output(t.Context(), o)
	if err != nil {
		return "", err
	}
	defer output.Close()
	_, err = output.Write(t.Context(), require.Value(o.Raw(value)), plan.Permit{Deadline: time.Now().Add(timeout), Check: check})
	if err != nil {
		return "", err
	}
	raw, err := output.Read(t.Context())
	return o.Show(raw), err
}

func TestWrite(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	plc := nodeOPCUA(t)
	allow := func() error { return nil }
	plc.do(t, "set", "Speed", []float64{1})
	plc.do(t, "declare", "Unset", "SByte")
	for _, x := range [][3]string{{"Speed", "float64", "21.5"}, {"Mode", "int32", "2"}, {"Total", "uint64", "18446744073709551613"}, {"Unset", "int8", "7"}} {
		if got, err := writeNode(t, "plainwrites", plc.address, x[0], x[1], x[2], allow); got != x[2] {
			t.Errorf("%s holds %s, want %s: %v", x[0], got, x[2], err)
		}
	}

	for _, x := range [][3]string{
		{"Speed", "float32", "has the type float64"},
		{"Grid", "int16", "is an array"},
		{"Firmware", "int16", "neither a number nor a Boolean"},
		{"Nothing", "int16", "BadNodeIDUnknown"},
		{"nsu=urn:other;s=Speed", "float64", "no namespace urn:other"},
		{"Speed", "float64", "too late"},
	} {
		_, err := writeNode(t, "refused", plc.address, x[0], x[1], "1", func() error { return errors.New("too late") })
		if err == nil || errors.Is(err, plan.ErrUnconfirmed) || !strings.Contains(err.Error(), x[2]) {
			t.Errorf("%s as %s: got %v, want %q", x[0], x[1], err, x[2])
		}
	}
	if writes, sessions := plc.do(t, "requests", "refused", "Write"), plc.do(t, "sessions", "plainwrites"); writes+sessions != 0 {
		t.Errorf("%d refused writes were sent, and %d sessions are left", writes, sessions)
	}

	if _, err := writeNode(t, "writetimeout", plc.address, "Speed", "float64", "2", allow); !errors.Is(err, plan.ErrUnconfirmed) {
		t.Errorf("the server's timeout gives %v", err)
	}

	cable := newCable(t, plc.address)
	var writing sync.WaitGroup
	writing.Go(func() {
		_, err := writeNode(t, "lost", cable.address, "Speed", "float64", "3", func() error {
			cable.deaf.Store(true)
			return nil
		})
		if !errors.Is(err, plan.ErrUnconfirmed) {
			t.Errorf("a lost answer gives %v", err)
		}
	})
	plc.until(t, 1, "requests", "lost", "Write")
	await(t, func() (bool, any) { return cable.lost.Load() > 0, "no answer yet" })
	cable.cut()
	writing.Wait()
	if writes := plc.do(t, "requests", "lost", "Write"); writes != 1 {
		t.Errorf("the write was sent %d times", writes)
	}
}
