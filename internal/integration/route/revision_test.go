package route

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func TestEditMeetsTheBacklog(t *testing.T) {
	t.Parallel()
	const old, newer = `{"gallons":1}`, `{"litres":4}`
	for name, c := range map[string]struct {
		where, transform string // at first
		changes          []Change
		says             string
		want             []string
		filtered, failed int
	}{
		"a narrower condition": {changes: []Change{{Where: new("litres > 0")}}, says: "2 waiting messages will be kept", want: []string{old, newer}},
		"asked to discard": {
			changes: []Change{{Where: new("litres > 0"), Backlog: ApplyBacklog}}, says: "will be discarded", want: []string{newer}, filtered: 1,
		},
		"asked afterwards": {
			changes: []Change{{Where: new("litres > 0")}, {Backlog: ApplyBacklog}}, says: "will be discarded", want: []string{newer}, filtered: 1,
		},
		"a mended condition":   {where: "liters > 0", changes: []Change{{Where: new("litres > 0")}}, says: "kept", want: []string{newer}, filtered: 1},
		"a failing condition":  {changes: []Change{{Where: new(`$string($) > 1`)}}, says: "kept", want: []string{old, newer}},
		"neither can check it": {where: `$string($) > 1`, changes: []Change{{Where: new("litres > 0")}}, says: "kept", want: []string{newer}, failed: 1},
		"a mended transformation": {
			transform: `{"l": liters}`, changes: []Change{{Transform: new("$count($keys($))")}}, says: "the new transformation", want: []string{"1", "1"},
		},
		"new firmware": {
			where: "gallons > 0", transform: "gallons * 4", changes: []Change{{Where: new("litres > 0"), Transform: new("litres + 1")}},
			says: "the new transformation", want: []string{"4", "5"},
		},
		"a failing transformation": {changes: []Change{{Transform: new("litres")}}, says: "the earlier one if that fails", want: []string{old, "4"}},
		"asked to keep": {
			changes: []Change{{Transform: new(`{"l": litres}`), Backlog: KeepBacklog}}, says: "will keep the earlier", want: []string{old, newer},
		},
		"asked to keep afterwards": {
			changes: []Change{{Transform: new(`{"l": litres}`)}, {Backlog: KeepBacklog}}, says: "will keep the earlier", want: []string{old, newer},
		},
		"other topics": {changes: []Change{{From: new("other/#")}}, says: "from the earlier topics will still be delivered", want: []string{old, newer}},
	} {
		t.Run(name, func(t *testing.T) {
			f := start(t)
			spec := f.toReceiver("site/#")
			spec.Where, spec.Transform = c.where, c.transform
			f.create("out", spec)
			f.setPaused(true)
			f.publish(meter1, old, newer)
			var announced []string
			for _, change := range c.changes {
				var err error
				announced, err = f.Effects(t.Context(), f.owner, ours, "out", change)
				require.OK(t, err)
				if warnings := f.update("out", change).Warnings; !slices.Equal(warnings, announced) {
					t.Errorf("announced %q, and then said %q", announced, warnings)
				}
			}
			if !strings.Contains(strings.Join(announced, " "), c.says) {
				t.Errorf("announced %q, want %q", announced, c.says)
			}
			f.setPaused(false)
			if s := f.await("out", idle); int(s.Filtered) != c.filtered || int(s.Failed) != c.failed {
				t.Errorf("status %+v", s)
			}
			f.has(c.want...)
		})
	}
}

func TestLaterMessagesGetOnlyTheNewSettings(t *testing.T) {
	f := start(t)
	f.create("out", f.toReceiver("site/#"))
	if r := f.update("out", Change{Where: new("$ > 1")}); len(r.Warnings) > 0 {
		t.Errorf("without a backlog, it says %q", r.Warnings)
	}
	f.publish(meter1, "1", "2")
	f.await("out", idle)
	f.has("2")
}

func TestEditNamesANewDestinationAndOtherDevices(t *testing.T) {
	f := start(t)
	f.create("out", f.toReceiver("site/#"))
	f.setPaused(true)
	f.publish(meter1, "1")
	other := f.key(records.Application{Org: ours, Role: rbac.Owner})
	require.Value(f.registry.Devices.CreateGroup(t.Context(), root, records.Group{Org: ours, ID: "hall"}))
	effects, err := f.Effects(t.Context(), other, ours, "out", Change{To: new(f.receiver.URL + "/new"), Devices: NamedDevices(nil, []string{"hall"})})
	require.OK(t, err)
	if len(effects) != 2 || effects[0] != "1 waiting message will go to the new destination." ||
		!strings.Contains(effects[1], "other devices will be left out") {
		t.Errorf("got %q", effects)
	}
	_, err = f.Effects(t.Context(), f.key(records.Application{Org: theirs, Role: rbac.Owner}), ours, "out", Change{})
	if err == nil {
		t.Error("another organisation may count the backlog")
	}
	_, err = f.Update(t.Context(), f.owner, ours, "out", Change{Backlog: "drop"})
	f.refused(err, errs.Invalid, "backlog must be keep or apply")
}

func TestRevisionsAreBounded(t *testing.T) {
	f := start(t)
	f.create("out", f.toReceiver("site/#"))
	f.setPaused(true)
	f.publish(meter1, "0")
	for n := range maxRevisions {
		f.update("out", Change{Where: new(fmt.Sprint("$ > ", n))})
	}
	_, err := f.Update(t.Context(), f.owner, ours, "out", Change{Where: new("false")})
	f.refused(err, errs.Conflict, "--backlog apply")
	f.setPaused(false)
	f.await("out", idle)
	f.has("0")
	f.update("out", Change{Where: new("false")})
	stored, err := f.records(t.Context(), ours)
	require.OK(t, err)
	if n := len(stored[0].Earlier); n > 2 {
		t.Errorf("%d revisions outlast their messages", n)
	}
}

// The edit moves the message of the unfinished write to the list of failed messages, though it has not failed.
func editMeetsAWriteWithQoS0(db table) {
	db.send(engine.Message{Org: ours}, meter1, "1")
	db.await("out", in(delivery.Retrying))
	db.update("out", Change{Where: new("false")})
	db.exec(`DROP TRIGGER on_insert ON messages`)
	db.await("out", func(s delivery.Status) bool { return s.Delivered+s.Filtered > 0 })
	db.holds("1")
}

// A command has no readings. While it was waiting, the route would have stored it.
func layoutMeetsTheBacklog(db table) {
	valves := &mapping.Mapping{Events: []string{"site/valve/{device}/state"}, Commands: []string{"site/valve/{device}/set"}}
	_, err := db.registry.Devices.CreateDeviceType(db.t.Context(), root, records.DeviceType{Org: ours, ID: "valve", Mapping: valves})
	require.OK(db.t, err)
	db.setPaused(true)
	db.publish(meter1, "1")
	db.publish("site/valve/v1/set", "2")
	r := db.update("out", Change{Layout: new("readings")})
	if !strings.Contains(strings.Join(r.Warnings, " "), "2 waiting messages will be stored as readings") {
		db.t.Errorf("it says %q", r.Warnings)
	}
	db.publish("site/valve/v1/set", "3")
	db.setPaused(false)
	db.await("out", func(s delivery.Status) bool { return idle(s) && s.Delivered == 1 && s.Failed == 1 && s.Filtered == 1 })
}
