package dashboard

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestAStatedExchangeReplacesTheGuess(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	for channel, off := range map[string]float64{"higher": 1300, "lower": -2000, "unused": -2167.4} {
		w.threeDays("cold-2", channel, 2130, off, 999)
		source := PanelSource{Channel: channel}
		guessed := w.daysOf(source)
		for _, after := range []time.Duration{24 * time.Hour, 37 * time.Hour, 47 * time.Hour} { // the day is enough
			x := MeterExchange{Source: "cold-2", Channel: channel, Time: meterStart.Add(after), OldReading: 2167.4, NewReading: 2167.4 + off}
			x = require.Value(w.CreateExchange(ctx, w.owner, w.org, x))
			w.equal(w.daysOf(source), "[24 24 24] [false false false]"+noteOn(statedExchange))
			_, err := w.CreateExchange(ctx, w.owner, w.org, x)
			w.refused(err, errs.Conflict, "within a day")
			require.OK(t, w.DeleteExchange(ctx, w.owner, w.org, x.ID))
		}
		w.equal(w.daysOf(source), guessed)
	}
	mistyped := MeterExchange{Source: "cold-2", Channel: "higher", Time: meterStart.Add(37 * time.Hour), OldReading: 2267, NewReading: 3467}
	require.Value(w.CreateExchange(ctx, w.owner, w.org, mistyped))
	w.equal(strings.Contains(w.daysOf(PanelSource{Channel: "higher"}), "[false true false]"), "true")
}

func TestExchangesStayWithinGroups(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	state := func(a iam.Actor, device string) (MeterExchange, error) {
		return w.CreateExchange(ctx, a, w.org, MeterExchange{Source: device, Channel: "kwh", Time: meterStart, OldReading: 7.5})
	}
	sources := func(a iam.Actor) (all []string) {
		for page := (iam.Page{Limit: 1}); ; {
			some, next, err := w.Exchanges(ctx, a, w.org, "", page)
			require.OK(t, err)
			all, page.After = append(all, some[0].Source), next
			if next == "" {
				return all
			}
		}
	}
	acme, viewer := w.key("manager", "acme"), w.key("viewer")
	require.Value(state(acme, "cold-2"))
	rivals := require.Value(state(w.owner, "cold-3"))
	_, err := state(acme, "cold-3")
	w.refused(err, errs.NotFound, "cold-3")
	_, err = state(viewer, "cold-10")
	w.refused(err, errs.Denied, "device:write")
	w.refused(w.DeleteExchange(ctx, acme, w.org, rivals.ID), errs.NotFound, rivals.ID)
	w.refused(w.DeleteExchange(ctx, viewer, w.org, rivals.ID), errs.Denied, "device:write")
	w.equal([]any{sources(acme), sources(viewer)}, "[[fridge:cold-2] [fridge:cold-2 fridge:cold-3]]")

	require.OK(t, w.Devices.DeleteDevice(ctx, w.owner, w.org, "fridge", "cold-2"))
	w.fridge("cold-2")
	require.OK(t, w.Devices.ChangeGroupDevices(ctx, w.owner, w.org, "acme", []records.DeviceName{{Type: "fridge", ID: "cold-2"}}, nil))
	former := require.Value(w.Devices.Lineages(ctx, w.org)).Of("fridge:cold-2").Last().FormerName()
	w.equal(sources(viewer), "["+former+" fridge:cold-3]")
	ofSuccessor, _, err := w.Exchanges(ctx, acme, w.org, "", iam.Page{})
	w.equal([]any{len(ofSuccessor), err}, "[0 <nil>]")
}

func TestExchangesStayWithTheHistory(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	w.threeDays("cold-2", "kwh", 2130, 1300, 999)
	x := MeterExchange{Source: "cold-2", Channel: "kwh", Time: meterStart.Add(37 * time.Hour), OldReading: 2167.4, NewReading: 3467.4}
	require.Value(w.CreateExchange(ctx, w.owner, w.org, x))
	applies := func(device string) {
		t.Helper()
		days := w.daysOf(PanelSource{Device: device, Channel: "kwh"})
		w.equal(strings.HasPrefix(days, "[24 24 24] [false false false]"), "true")
	}
	require.OK(t, w.Devices.DeleteDevice(ctx, w.owner, w.org, "fridge", "cold-2"))
	applies("fridge:cold-2")
	_, _, err := w.Devices.ReplaceDevice(ctx, w.owner, records.Device{Org: w.org, Type: "fridge", ID: "cold-2"}, secret.String{})
	require.OK(t, err)
	applies("fridge:cold-2")

	require.OK(t, w.Devices.DeleteDevice(ctx, w.owner, w.org, "fridge", "cold-2"))
	w.fridge("cold-2")
	former := require.Value(w.Devices.Lineages(ctx, w.org)).Of("fridge:cold-2").Last().FormerName()
	applies(former)
	require.Value(w.Devices.BeginErasure(ctx, w.owner, w.org, "fridge", deviceName(former).ID))
	left, _, err := w.Exchanges(ctx, w.owner, w.org, "", iam.Page{})
	w.equal([]any{len(left), err}, "[0 <nil>]")
}
