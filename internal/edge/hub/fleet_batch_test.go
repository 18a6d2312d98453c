package hub

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// crash loses all that the fleets have in memory.
func (w *world) crash() {
	w.runner = fleetRunner{Service: w.Service}
	w.inbox.swap(nil)
}

func (w *world) steps(n int) {
	w.t.Helper()
	for range n {
		_, err := w.runner.step(w.ctx)
		require.OK(w.t, err)
	}
}

func (w *world) deletes(devices ...int) {
	for _, i := range devices {
		require.OK(w.t, w.Devices.DeleteDevice(w.ctx, w.admin, w.org, "pump", strconv.Itoa(i)))
	}
}

// agrees checks, without settling, that the counts are those of the rows, and that each state lists its devices.
func (w *world) agrees() {
	w.t.Helper()
	require.OK(w.t, w.withFleet(w.ctx, w.admin, w.org, "pumps", rbac.DeviceRead, func(ctx context.Context, tx *store.Tx, f fleet) error {
		rows, err := f.readListed(ctx, tx, "TRUE", records.DeviceName{}, 100)
		require.OK(w.t, err)
		want, shown := counts{}, map[string]int{}
		for _, m := range rows {
			want.move(progress{}, m.progress, 1)
			shown[m.shown()]++
		}
		if got, err := f.readCounts(ctx, tx); !maps.Equal(got, want) {
			return errors.Join(err, fmt.Errorf("the counts are %v, and the rows %v", got, want))
		}
		for state, n := range shown {
			found, err := f.findListed(ctx, tx, state, records.DeviceName{}, 100, func(*member) bool { return true })
			if len(found) != n {
				return errors.Join(err, fmt.Errorf("%d devices are listed as %s, want %d", len(found), state, n))
			}
		}
		return nil
	}))
}

var fleetSeeds = flag.Uint64("fleet.seeds", 2, "runs of TestRandomChangesBetweenBatches")

// Whatever happens between two batches, the counts stay right, and a scan finds nothing that the tracker has missed.
func TestRandomChangesBetweenBatches(t *testing.T) {
	t.Parallel()
	for seed := range *fleetSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			const size = 6
			w, random := newWorld(t, size), rand.New(rand.NewPCG(seed, 0))
			w.group("north", []int{0, 1, 2, 3, 4}, nil)
			w.apply("pumps", EdgeFleetChange{Text: pumps(1), Group: "north", Phases: "2,100%"})
			changes := w.randomChanges(random)
			const everything = `SELECT device || state || reason || digest FROM edge_fleet_device
				UNION ALL SELECT state || orders || CAST(phase AS TEXT) FROM edge_fleet ORDER BY 1`
			for range 6 {
				for range 8 {
					changes[random.IntN(len(changes))](random.IntN(size))
					w.steps(random.IntN(4))
					w.agrees()
				}
				w.settle()
				tracked := w.column(everything)
				w.crash()
				w.settle()
				if scanned := w.column(everything); scanned != tracked {
					t.Fatalf("a scan changes\n%s\ninto\n%s", tracked, scanned)
				}
			}
		})
	}
}

func (w *world) randomChanges(random *rand.Rand) []func(device int) {
	coin := func() bool { return random.IntN(2) == 0 }
	reports := func(i int) {
		w.connect(i)
		if random.IntN(4) == 0 {
			w.rollsBack(i)
		} else {
			w.applies(i)
		}
	}
	return []func(int){
		reports, reports, reports, reports, reports, w.connect, w.disconnect,
		func(int) { w.crash() },
		func(i int) { w.now = w.now.Add(time.Duration(i*i) * soak) },
		func(i int) { w.group("north", []int{i}, nil) },
		func(i int) { w.group("north", nil, []int{i}) },
		func(i int) { w.set("host", []string{"a", "b", "c", "a b"}[random.IntN(4)], i) },
		func(i int) { w.apply("pumps", EdgeFleetChange{Text: pumps(i), Force: coin(), SkipInvalid: true}) },
		func(i int) { w.apply("pumps", EdgeFleetChange{Soak: fmt.Sprintf("%dm", i)}) },
		func(int) { w.control(EdgeFleetControl{Do: "resume", SkipFailed: coin()}) },
		func(int) { w.control(EdgeFleetControl{Do: "back", Revision: 1}) },
		func(i int) {
			require.OK(w.t, w.Devices.SetDeviceDisabled(w.ctx, w.admin, w.org, "pump", strconv.Itoa(i), coin()))
		},
		func(i int) {
			_, err := w.Configure(w.ctx, w.admin, w.org, strconv.Itoa(i), "sources: []", "")
			require.OK(w.t, err)
		},
	}
}

func TestIdleFleetReadsNoDevice(t *testing.T) {
	w := rolledOut(t, 3)
	w.exec(`UPDATE device SET disabled = TRUE`) // behind the registry's back
	w.after(24 * time.Hour)
	w.is("pumps", "done: healthy healthy healthy")
	w.Registry.Restored(w.org)
	w.is("pumps", "done: disabled disabled disabled")
}

func TestFailureAmongTooManyChangesHalts(t *testing.T) {
	w := newWorld(t, 5)
	w.disconnect(0)
	w.apply("pumps", EdgeFleetChange{Text: pumps(1), Type: "pump", Phases: "100%"})
	w.settle()
	w.connect(0)
	for i := range queuedBatches * w.batch {
		w.touch(w.pump(100 + i))
	}
	w.rollsBack(4)
	w.is("pumps", "halted: waiting trial trial trial failed")
}

func TestChangesInDifferentBatchesGetPhases(t *testing.T) {
	w := rolledOut(t, 6)
	w.set("unused", "x", 1, 2, 3, 4)
	w.set("host", "moved", 0, 5)
	w.is("pumps", "running: trial healthy healthy healthy healthy waiting")
}

// Removing the overrides of all devices timed out in balena (open-balena-api, issue 964).
func TestForceSurvivesACrashAndSparesLaterWork(t *testing.T) {
	w := newWorld(t, 5)
	byHand := func(i int) {
		_, err := w.Configure(w.ctx, w.admin, w.org, strconv.Itoa(i), "sources: []", "")
		require.OK(t, err)
	}
	for i := range 5 {
		byHand(i)
	}
	w.apply("pumps", EdgeFleetChange{Text: pumps(1), Type: "pump", Force: true})
	w.steps(1)
	w.crash()
	byHand(3)
	w.finish()
	w.is("pumps", "done: healthy healthy healthy manual healthy")
}

func TestLargeFleetIsDeletedInBatches(t *testing.T) {
	w := newWorld(t, 25)
	change := EdgeFleetChange{Text: pumps(1), Type: "pump", Phases: "100%"}
	w.apply("pumps", change)
	w.settle()
	require.OK(t, w.DeleteFleet(w.ctx, w.admin, w.org, "pumps"))
	if withheld, err := w.withheld(w.ctx, w.pump(9), w.gets(9, "")); !withheld {
		t.Errorf("the deleted fleet still sends: %v", err)
	}
	_, err := w.Fleet(w.ctx, w.admin, w.org, "pumps")
	w.refused(err, "not found")
	_, err = w.ApplyFleet(w.ctx, w.admin, w.org, "pumps", change)
	w.refused(err, "still being deleted")
	w.crash()
	w.settle()
	w.apply("pumps", change)
	w.agrees()
}

func TestForecastSaysWhenItIsPartial(t *testing.T) {
	w := newWorld(t, 3)
	d := draft{fleet: fleet{org: w.org, settings: EdgeFleetSettings{Type: "pump"}}, text: pumps(-1)}
	result, err := w.forecast(w.ctx, d, false, time.Time{})
	require.OK(t, err)
	w.refused(refusal(result), "2 of the first 2 devices")
}

// Deleted devices upset hawkBit's thresholds (pull request 328) and Mender's status (deployments, pull request 435).
func TestDeletedDevicesFreeTheirSlotsAndAlerts(t *testing.T) {
	w := newWorld(t, 4)
	w.apply("pumps", EdgeFleetChange{Text: pumps(1), Type: "pump"})
	w.settle()
	w.deletes(0)
	w.is("pumps", "running: trial waiting waiting")
	w.set("host", "a b", 3)
	w.applies(1)
	w.after(soak)
	w.is("pumps", "running: healthy trial invalid")
	w.alerts("edge.invalid")
	w.deletes(2, 3)
	w.is("pumps", "done: healthy")
	w.alerts("")
}

// In ThingsBoard, devices did not fall back to their type's firmware when their group's was cleared (issue 12972).
func TestDevicesOfADeletedFleetFallBackInPhases(t *testing.T) {
	w := rolledOut(t, 4)
	w.group("north", []int{0, 3}, nil)
	w.apply("north", EdgeFleetChange{Text: pumps(7), Group: "north", Priority: new(1)})
	w.finish()
	require.OK(t, w.DeleteFleet(w.ctx, w.admin, w.org, "north"))
	w.is("pumps", "running: trial healthy healthy waiting")
	w.finish()
	w.gets(3, "holding: 1,")
}

// hawkBit listed devices that joined a dynamic rollout, but assigned them nothing (issue 1767).
func TestDevicesThatJoinDuringThePhasesTakePart(t *testing.T) {
	w := newWorld(t, 5)
	w.group("north", []int{4}, nil)
	w.apply("pumps", EdgeFleetChange{Text: pumps(1), Group: "north"})
	w.settle()
	w.group("north", []int{0, 1, 2, 3}, nil)
	w.is("pumps", "running: waiting waiting waiting waiting trial")
	w.finish()
	w.wants("1 1 1 1 1")
}

// balena wrote a row for each device within the request for a new release, which timed out (open-balena-api, issue 162).
func TestRequestsWriteNoDevice(t *testing.T) {
	w := rolledOut(t, 3)
	dbtest.Break(t, w.DB, "BEFORE UPDATE ON edge_fleet_device")
	w.apply("pumps", EdgeFleetChange{Text: pumps(2)})
	w.control(EdgeFleetControl{Do: "back"})
	w.agrees()
	_, err := w.runner.step(w.ctx)
	w.refused(err, "injected")
	dbtest.Mend(t, w.DB)
	w.is("pumps", "done: current current current")
}

func TestMembersAreLookedUpByName(t *testing.T) {
	if dbtest.OnPostgres() {
		t.Skip("its plans depend on statistics")
	}
	w := newWorld(t, 1)
	query, args := fleet{org: w.org}.memberQuery(nil)
	fields := func(step *string) []any { return []any{new(int), new(int), new(int), step} }
	plan, err := store.Collect(w.ctx, w.DB, fields, "EXPLAIN QUERY PLAN "+query+"(VALUES ('a', 'b'), ('c', 'd'))", args...)
	require.OK(t, err)
	if !strings.Contains(plan[0], " id=?") {
		t.Errorf("a batch reads all devices: %v", plan)
	}
}
