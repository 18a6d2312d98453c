package brokerlink

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

func TestFloodOfRefusedConnectionsIsCountedInFewFacts(t *testing.T) {
	withHub(t, func(t *testing.T, h *Hub) {
		control := refusal.NewLog(nil)
		h.cfg.Broker.Refusals = control
		conn := linkStoreless(t, h, "broker", nil)
		defer conn.Close()
		front := &Front{facts: factQueue{wake: make(chan none, 1)}}
		var c broker.Config
		front.fillFacts(&c, false)

		x := refusal.Refusal{Client: "192.0.2.1", Action: refusal.Connect, Class: refusal.Handshake}
		for _, x.Reason = range []string{"first", "second"} {
			for range 1000 {
				c.Refusals.Note(x)
			}
			if n := len(front.facts.facts); n != 1 {
				t.Errorf("%d facts wait", n)
			}
			require.OK(t, front.facts.flush(t.Context(), conn))
		}
		if all := control.List(""); len(all) != 1 || all[0].Count != 2000 || all[0].Reason != "second" {
			t.Fatalf("control has %+v", all)
		}

		x.ID = control.List("")[0].ID
		require.Value(report.Call(t.Context(), conn, []fact{{Refusal: &x}})) // an earlier release sends no Count
		if all := control.List(""); all[0].Count != 2001 {
			t.Errorf("control has %+v", all)
		}
	})
}
