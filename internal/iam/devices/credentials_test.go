package devices_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

var hub = auth.Principal{Org: org, Kind: auth.Gateway, ID: "hub:h"}

// newCustomer creates the group north with hub:h and t:a behind it, and returns a key that is limited to it.
func (f fleet) newCustomer() iam.Actor {
	ctx := f.t.Context()
	_, err := f.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: org, ID: "hub", Class: records.ClassGateway})
	require.OK(f.t, err)
	_, _, err = f.Devices.CreateDevice(ctx, root, records.Device{Org: org, Type: "hub", ID: "h", Details: records.Details{Metadata: `{"region":"north"}`}})
	require.OK(f.t, err)
	f.create("north", "a")
	require.OK(f.t, f.Devices.SetDeviceGateway(ctx, root, org, "t", "a", hub.ID))
	_, err = f.Devices.CreateGroup(ctx, root, records.Group{Org: org, ID: "north", Where: `metadata.region = "north"`})
	require.OK(f.t, err)
	key, _, err := f.Applications.CreateApplication(ctx, root, records.Application{Org: org, Role: "owner", Limited: true, Groups: []string{"north"}})
	require.OK(f.t, err)
	return iam.Actor{Principal: key.Principal()}
}

func (f fleet) hubActsFor(id string, want bool) {
	f.t.Helper()
	gateway, err := f.Verifier.AttachedTo(f.t.Context(), auth.Principal{Org: org, Kind: auth.Device, ID: "t:" + id})
	require.OK(f.t, err)
	if (gateway == hub) != want {
		f.t.Errorf("the hub acts for %s: %v, want %v", id, !want, want)
	}
}

func TestLimitedTokenKeepsItsLimit(t *testing.T) {
	f, ctx := newFleet(t), t.Context()
	north := f.newCustomer()
	f.create("south", "b")
	_, err := f.Enrolment.CreateEnrolment(ctx, north, org, "hub", "h", 0)
	require.OK(t, err)
	_, err = f.Credentials.RotateToken(ctx, north, hub, credentials.Rotation{})
	require.OK(t, err)
	f.refuses(f.Devices.SetDeviceGateway(ctx, root, org, "t", "b", hub.ID), "limited to other groups")

	// It would arrive without its limit on another server.
	require.OK(t, f.Credentials.ExportSecrets(ctx, root, org, func(m credentials.Moved) error {
		if m.Holder == "gateway:hub:h" && m.Moves() {
			t.Error("the token is exported")
		}
		return nil
	}))

	// Containment ends the limit with the token, and undoing that brings both back.
	require.OK(t, f.Credentials.WithdrawToken(ctx, root, hub, "incident"))
	require.OK(t, f.Devices.SetDeviceGateway(ctx, root, org, "t", "b", hub.ID))
	f.hubActsFor("b", true)
	require.OK(t, f.Credentials.RestoreToken(ctx, root, hub, "incident"))
	f.hubActsFor("b", false)
	f.hubActsFor("a", true)

	f.refuses(f.Devices.DeleteDevice(ctx, north, org, "hub", "h"), "outside your groups")
	require.OK(t, f.Devices.DeleteGroup(ctx, root, org, "north"))
	f.hubActsFor("a", false)
	_, err = f.Devices.BeginErasure(ctx, root, org, "hub", "h")
	require.OK(t, err)
}

func TestExpiredEnrolmentCutsNothingOff(t *testing.T) {
	f, ctx := newFleet(t), iam.ForOrg(t.Context(), org)
	_, err := f.Enrolment.CreateEnrolment(ctx, f.newCustomer(), org, "hub", "h", 0)
	require.OK(t, err)
	require.OK(t, f.db.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, `UPDATE enrolment SET expires_at = 1`) }))
	require.OK(t, f.describe(root, "a", region("south")))
	f.hubActsFor("a", true)
}

func TestLimitedCredentialsAreBounded(t *testing.T) {
	f := newFleet(t)
	north := f.newCustomer()
	for range 100 {
		_, err := f.Enrolment.CreateEnrolment(t.Context(), north, org, "hub", "h", 0)
		require.OK(t, err)
	}
	_, err := f.Enrolment.CreateEnrolment(t.Context(), north, org, "hub", "h", 0)
	f.refuses(err, "has 100 credentials")
	require.OK(t, f.Devices.DeleteDevice(t.Context(), north, org, "hub", "h"))
}

// The conditions of records.Side, for all kinds of accounts, on each store.
func TestRoleHoldersOfOneSide(t *testing.T) {
	f, ctx := newFleet(t), t.Context()
	north := f.newCustomer()
	for id, groups := range map[string][]string{"own": {"north"}, "none": nil} {
		_, err := f.Members.PutTeam(ctx, root, records.Team{Org: org, ID: id, Role: "owner", Limited: true, Groups: groups})
		require.OK(t, err)
	}
	holders, err := f.Members.RoleHolders(ctx, north, org, "owner")
	require.OK(t, err)
	if len(holders) != 2 {
		t.Errorf("got %v, want the key and its own team", holders)
	}
}
