package fleetwalk_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
)

var allLamps = selector.Selector{Type: "lamp"}

// TestContract runs each case against the package itself, and through each of its users.
// Every case also checks that another organisation's devices, which have the same names, are left alone.
func TestContract(t *testing.T) {
	t.Parallel()
	cases := map[string]func(*world){
		"every device once":              everyDeviceOnce,
		"a condition in a group":         conditionInGroup,
		"failed commits":                 failedCommits,
		"a stored cursor":                storedCursor,
		"devices are added and deleted":  devicesAddedAndDeleted,
		"all the rest is deleted":        restDeleted,
		"devices change their group":     devicesChangeGroup,
		"a limited account":              limitedAccount,
		"the account is disabled":        accountDisabled,
		"the account loses a permission": accountLosesPermission,
		"the account becomes limited":    accountBecomesLimited,
		"the account loses a group":      accountLosesGroup,
		"the group is replaced":          groupReplaced,
		"the condition is changed":       conditionChanged,
	}
	for _, u := range users {
		runCases(t, u, cases)
	}
}

// A bulk job whose filter is no selector pages through the list of devices, and shares only the Baseline.
// The cases that select a group are left out, because that list has pages of another size.
func TestContractOfFilteredJob(t *testing.T) {
	t.Parallel()
	runCases(t, filteredBulk, map[string]func(*world){
		"every device once":             everyDeviceOnce,
		"failed commits":                failedCommits,
		"devices are added and deleted": devicesAddedAndDeleted,
		"all the rest is deleted":       restDeleted,
		"a limited account":             limitedAccount,
		"the account is disabled":       accountDisabled,
		"the account becomes limited":   accountBecomesLimited,
		"the group is replaced":         groupReplaced,
	})
}

func runCases(t *testing.T, u user, cases map[string]func(*world)) {
	for name, run := range cases {
		t.Run(u.name+"/"+name, func(t *testing.T) {
			t.Parallel()
			run(newWorld(t, u, 2*u.batch+u.batch/2))
		})
	}
}

func everyDeviceOnce(w *world) {
	w.start(allLamps)
	if steps := w.finish(); steps != 3 {
		w.t.Errorf("two and a half batches took %d steps", steps)
	}
	w.expect(w.lamps, "")
	w.expectCount(len(w.lamps))
}

func conditionInGroup(w *world) {
	w.group("north", w.lamps[1:])
	w.start(selector.Selector{Group: "north", Where: fmt.Sprintf("id != %q", w.lamps[2].ID)})
	w.finish()
	w.expect(slices.Concat(w.lamps[1:2], w.lamps[3:]), "")
}

// Each commit first fails. The second time it succeeds, but its caller sees an error, as when a connection breaks.
func failedCommits(w *world) {
	w.start(allLamps)
	for range 3 {
		w.step(failBeforeCommit)
		w.step(failAfterCommit)
	}
	w.expect(w.lamps, "")
	w.expectCount(len(w.lamps))
}

// A later release must resume what this one leaves half done.
func storedCursor(w *world) {
	w.group("north", w.lamps)
	w.limitTo("north")
	w.start(allLamps)
	w.step(commit)
	stored := w.job.stored()
	for _, want := range []string{fmt.Sprintf(w.user.cursor, w.lamps[w.user.batch-1].ID), `{"groups":{"north":`} {
		if !strings.Contains(stored, want) {
			w.t.Errorf("%s lacks %s", stored, want)
		}
	}
}

// ThingsBoard 5907, Immich 6707: paging by offset skipped rows once earlier ones were deleted.
// hawkBit 1529: a rollout missed the devices that were registered while it ran.
func devicesAddedAndDeleted(w *world) {
	w.start(allLamps)
	w.step(commit)
	last, cursor := len(w.lamps)-1, w.user.batch-1
	behind, ahead := lamp("0"), lamp("09")
	w.delete(w.lamps[0], w.lamps[cursor], w.lamps[cursor+1], w.lamps[last])
	w.add(behind, ahead)
	w.add(w.lamps[cursor]) // its name has had its turn
	w.finish()
	want := slices.Concat(w.lamps[1:cursor], w.lamps[cursor+2:last])
	if !w.user.skipsNewer {
		want = append(want, ahead)
	}
	w.expect(want, "")
}

// hawkBit 328: a rollout did not end when its remaining targets were deleted.
// Cumulocity's c8y-docs 2211: the counts of a bulk operation were wrong after a deletion.
func restDeleted(w *world) {
	w.start(allLamps)
	w.step(commit)
	w.deleteAfter(w.lamps[w.user.batch-1])
	w.finish()
	w.expect(w.lamps[:w.user.batch], "")
	w.expectCount(w.user.batch)
}

func devicesChangeGroup(w *world) {
	last := len(w.lamps) - 1
	w.group("north", w.lamps[1:last])
	w.start(selector.Selector{Group: "north"})
	w.step(commit)
	joining := []records.DeviceName{w.lamps[0], w.lamps[last]}
	leaving := []records.DeviceName{w.lamps[1], w.lamps[last-1]}
	require.OK(w.t, w.Devices.ChangeGroupDevices(w.t.Context(), root, ours, "north", joining, leaving))
	w.finish()
	w.expect(slices.Concat(w.lamps[1:last-1], w.lamps[last:]), "")
}

// A device that is in both of the account's groups still has one turn.
func limitedAccount(w *world) {
	last, middle := len(w.lamps)-1, len(w.lamps)/2
	w.group("north", w.lamps[1:middle+2])
	w.group("south", w.lamps[middle:last])
	w.limitTo("north", "south")
	w.start(allLamps)
	w.finish()
	w.expect(w.lamps[1:last], "")
}

// stopsAfter checks that a change after the first batch stops the walk, with a reason that has some text.
func (w *world) stopsAfter(s selector.Selector, reason string, change func()) {
	w.t.Helper()
	w.start(s)
	w.step(commit)
	first := w.visited(ours)
	if len(first) == 0 || len(first) == len(w.lamps) {
		w.t.Fatalf("the first batch has %d of %d devices", len(first), len(w.lamps))
	}
	change()
	w.finish()
	w.expect(first, reason)
}

func accountDisabled(w *world) {
	w.stopsAfter(allLamps, anyReason, func() {
		require.OK(w.t, w.Applications.SetApplicationDisabled(w.t.Context(), root, ours, w.actor().Principal.ID, true))
	})
}

func accountLosesPermission(w *world) {
	w.stopsAfter(allLamps, anyReason, func() {
		w.key.Role = "PD_READER_USER"
		require.OK(w.t, w.Applications.SetApplicationRights(w.t.Context(), root, w.key))
	})
}

func accountBecomesLimited(w *world) {
	w.group("north", w.lamps)
	w.stopsAfter(allLamps, "has been limited to groups", func() { w.limitTo("north") })
}

func accountLosesGroup(w *world) {
	w.group("north", w.lamps)
	w.group("south", nil)
	w.limitTo("north", "south")
	w.stopsAfter(selector.Selector{Group: "north"}, `has lost the group "north"`, func() { w.limitTo("south") })
}

func groupReplaced(w *world) {
	w.group("north", w.lamps[1:])
	w.group("south", w.lamps[:1])
	w.limitTo("north", "south")
	w.stopsAfter(allLamps, `the group "south" was deleted`, func() {
		require.OK(w.t, w.Devices.DeleteGroup(w.t.Context(), root, ours, "south"))
		w.group("south", w.lamps[:1])
		w.limitTo("north", "south")
	})
}

func conditionChanged(w *world) {
	w.deleteAfter(w.lamps[w.user.batch]) // a larger group would be filled in the background
	_, err := w.Devices.CreateGroup(w.t.Context(), root, records.Group{Org: ours, ID: "north", Where: `id != "x"`})
	require.OK(w.t, err)
	w.stopsAfter(selector.Selector{Group: "north"}, `the condition of the group "north" was changed`, func() {
		require.OK(w.t, w.Devices.SetGroupCondition(w.t.Context(), root, ours, "north", `id != "y"`))
	})
}

// A condition that few devices meet takes few commits, however many pages of the fleet it has to read.
func TestContractInLargeFleet(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	t.Parallel()
	const fleet = 30_000
	for _, u := range users {
		t.Run(u.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, u, fleet)
			few := []records.DeviceName{w.lamps[0], w.lamps[fleet/2], w.lamps[fleet-1]}
			w.start(selector.Selector{Where: fmt.Sprintf("id = %q or id = %q or id = %q", few[0].ID, few[1].ID, few[2].ID)})
			steps, pages := w.finish(), fleet/u.batch
			if steps > pages/10 {
				t.Errorf("%d pages took %d steps", pages, steps)
			}
			w.expect(few, "")
		})
	}
}
