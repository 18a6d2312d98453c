package dashboard

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/iam"
)

func TestControlsActWithTheViewersRights(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	fridges := []PanelSource{{Type: "fridge", Channel: "light"}}
	panels := []Panel{
		{Kind: KindSwitch, Sources: fridges, Control: &PanelControl{Key: "mode", On: "eco", Off: "0"}},
		{Kind: KindSwitch, Sources: fridges, Control: &PanelControl{Command: "POWER", On: "ON", Off: "OFF"}},
		{Kind: KindSlider, Sources: fridges, Min: new(-5.0), Max: new(5.0), Control: &PanelControl{Command: "set", Payload: `{"to": $value}`}},
	}
	id := w.share(everybody, panels...)
	w.record("cold-2", "light", 0, 0)
	open := func(a iam.Actor) *View { return require.Value(w.Open(ctx, a, w.org, id, "")) }
	manager, viewer := w.key("manager", "acme"), w.key("viewer")
	_, token, err := w.CreateLink(ctx, w.owner, w.org, id, LinkTerms{})
	require.OK(t, err)
	link := require.Value(w.OpenLink(ctx, w.org, token, "", ""))
	w.equal(len(link.Definition.Panels), "0")

	for i, x := range []struct{ position, actual string }{{On, ""}, {On, Off}, {"-2.5", "0"}} {
		digest := panels[i].Digest()
		w.refused(open(viewer).Operate(ctx, digest, "fridge:cold-2", x.position), errs.Denied, "")
		w.refused(link.Operate(ctx, digest, "fridge:cold-2", x.position), errs.Conflict, "")
		w.refused(open(manager).Operate(ctx, digest, "fridge:cold-3", x.position), errs.NotFound, "not in this panel")
		w.refused(open(manager).Operate(ctx, digest, "fridge:cold-2", `1, "reboot": true`), errs.Invalid, "position must be")
		require.OK(t, open(manager).Operate(ctx, digest, "fridge:cold-2", x.position))

		rows := require.Value(open(manager).Latest(ctx))[i].Rows
		state := rows[0].Control
		w.equal([]any{len(rows), state.Allowed, state.Status, rows[1].Control.Wanted}, "[2 true waiting for the device ]")
		w.equal(state.Actual+" "+state.Wanted, x.actual+" "+x.position)
		w.equal(require.Value(open(viewer).Latest(ctx))[i].Rows[0].Control.Allowed, "false")
	}
	state := require.Value(w.Desired.Get(ctx, w.owner, downlink.Device{Org: w.org, Type: "fridge", ID: "cold-2"}))
	w.equal(string(state.Desired.JSON()), `{"mode":"eco"}`)
	w.equal(w.sheet(open(manager))[1][5:], "[ on waiting for the device]")
}
