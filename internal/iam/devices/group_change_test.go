package devices_test

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func (f fleet) setCondition(group, where string) error {
	return f.Devices.SetGroupCondition(f.t.Context(), root, org, group, where)
}

func TestAccessFollowsANewCondition(t *testing.T) {
	f := newFleet(t)
	f.create("north", "a")
	f.create("south", "b")
	f.group("g", inNorth)
	holder, err := f.limitedTo("g")
	require.OK(t, err)
	const inSouth = `metadata.region = "south"`

	p, err := f.Devices.PreviewGroup(t.Context(), root, org, "g", inSouth)
	require.OK(t, err)
	if p.Joining.String() != "1 device (t:b)" || p.Leaving.String() != "1 device (t:a)" || len(p.Users) != 1 {
		t.Errorf("preview: %q", p.Sentences())
	}
	f.refuses(f.setCondition("g", ""), "where is empty")
	f.refuses(f.setCondition("g", `metadata.regoin != "north"`), "regoin")
	f.refuses(f.setCondition("g", `firmware = "1"`), "by what it reports")
	f.refuses(f.setCondition("g", `last_seen > "1d ago"`), "last_seen is for lists")
	if err := f.Devices.SetGroupCondition(t.Context(), holder, org, "g", inSouth); errs.CodeOf(err) != errs.Denied {
		t.Errorf("an account has changed the condition of its own group: %v", err)
	}
	if _, err := f.Devices.PreviewGroup(t.Context(), holder, org, "g", inSouth); errs.CodeOf(err) != errs.Denied {
		t.Errorf("an account has previewed devices beyond its group: %v", err)
	}
	f.expect("g", "a")
	if !f.receives(holder, "a") {
		t.Error("a preview or a refusal has ended the access")
	}

	require.OK(t, f.setCondition("g", inSouth))
	f.expect("g", "b")
	if f.receives(holder, "a") || !f.receives(holder, "b") {
		t.Error("the account has not followed the group")
	}
	f.group("manual", "")
	f.refuses(f.setCondition("manual", inSouth), "has no condition")
}

func TestGroupGrantsAccessOnceItsConditionAllows(t *testing.T) {
	f := newFleet(t)
	f.create("north", "a")
	refused := []string{`metadata.regoin != "south"`, `not type in ("tt")`, `gateway != "g0"`, `id != "t:a"`, `metadata.region = ""`, `firmware != "1"`}
	for i, where := range refused {
		id := fmt.Sprint("g", i)
		f.group(id, where)
		_, err := f.limitedTo(id)
		f.refuses(err, "grant access")
		require.OK(t, f.setCondition(id, `metadata.customer = "without devices yet"`))
		f.expect(id)
		_, err = f.limitedTo(id)
		require.OK(t, err)
	}
}

// makeLarge adds more devices than one transaction looks at, n0 to n10000. They join no group.
func (f fleet) makeLarge() {
	ctx := iam.ForOrg(f.t.Context(), org)
	insert := `INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at)
		WITH RECURSIVE c(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM c WHERE i < 10000)
		SELECT $1, 't', 'n' || i, 'u' || i, 'Device', ` + dbtest.Blob("00") + `, 1, 1 FROM c`
	require.OK(f.t, f.db.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, insert, org) }))
	dbtest.Analyze(f.t, f.db)
}

func TestDevicesThatJoinDuringAChangeLeaveWithIt(t *testing.T) {
	f := newFleet(t)
	f.create("north", "z")
	f.group("g", inNorth)
	f.makeLarge()
	changed := make(chan error, 1)
	go func() { changed <- f.setCondition("g", `metadata.region = "south"`) }()
	for i := 0; len(changed) == 0 && i < 1000; i++ {
		f.create("north", fmt.Sprint("z", i))
	}
	require.OK(t, <-changed)
	g, err := f.Devices.Group(t.Context(), root, org, "g")
	require.OK(t, err)
	if g.Members != 0 {
		t.Errorf("%d devices have stayed", g.Members)
	}
}

// In a large fleet, devices join in the background. Those that leave must not wait for that.
func TestLargeGroupLosesDevicesAtOnce(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	f := newFleet(t)
	f.create("south", "y")
	f.create("north", "z")
	f.group("g", inNorth)
	holder, err := f.limitedTo("g")
	require.OK(t, err)
	f.makeLarge()

	require.OK(t, f.setCondition("g", `id != "z"`))
	if f.receives(holder, "z") {
		t.Error("the access has outlasted the change")
	}
	f.runWhile("g", records.GroupFilling)
	dbtest.Analyze(t, f.db)
	if !f.receives(holder, "y") {
		t.Error("the last device has not joined")
	}
	f.refuses(f.setCondition("g", inNorth), "10002 devices would leave")

	// An unused group may lose more, but grants nothing until they have left.
	f.group("unused", `id != "z"`)
	f.runWhile("unused", records.GroupFilling)
	dbtest.Analyze(t, f.db)
	require.OK(t, f.setCondition("unused", inNorth))
	_, err = f.limitedTo("unused")
	f.refuses(err, "while former members are leaving")
	f.runWhile("unused", records.GroupFilling)
	_, err = f.limitedTo("unused")
	require.OK(t, err)
}
