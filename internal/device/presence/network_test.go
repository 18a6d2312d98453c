package presence

import (
	"context"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// Before network rules are set it can be seen whom they would disconnect.
func TestCutOff(t *testing.T) {
	w, ctx := start(t), context.Background()
	for id, address := range map[string]string{"d": "192.0.2.7", "e": "192.0.2.8:4711", "f": "2001:db8::1", "gone": "198.51.100.1"} {
		if id != "d" {
			_, _, err := w.Registry.Devices.CreateDevice(ctx, root, records.Device{Org: ours, Type: "t", ID: id})
			must(t, err)
		}
		e := device(ours, id != "gone")
		e.Who.ID, e.Client, e.Address = "t:"+id, "d:ours00:t:"+id, address
		w.Note(e)
	}
	must(t, w.Write(ctx))
	for name, x := range map[string]struct {
		network networks.Network
		refused int64
	}{
		"from everywhere":  {networks.Network{Mode: networks.NetworkOff}, 0},
		"from there only":  {networks.Network{Mode: networks.NetworkAllow, Ranges: []string{"192.0.2.0/24"}}, 1},
		"from one address": {networks.Network{Mode: networks.NetworkAllow, Ranges: []string{"192.0.2.8"}}, 2},
		"not from there":   {networks.Network{Mode: networks.NetworkDeny, Ranges: []string{"192.0.2.0/24", "2001:db8::/32"}}, 3},
	} {
		if c, err := w.CutOff(ctx, root, ours, x.network); err != nil || c.Connected != 3 || c.Refused != x.refused {
			t.Errorf("%s: %+v, %v", name, c, err)
		}
	}
	if _, err := w.CutOff(ctx, root, ours, networks.Network{Mode: "maybe"}); errs.CodeOf(err) != errs.Invalid {
		t.Errorf("a mode that there is not: %v", err)
	}
	if _, err := w.CutOff(ctx, iam.Actor{}, ours, networks.Network{Mode: networks.NetworkOff}); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("a stranger: %v", err)
	}
}
