package records

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The profiles: which topics the clients of an organisation use.
const (
	ProfileIoT2  = profile.IoT2  // devices, gateways and applications
	ProfilePlain = profile.Plain // plain MQTT users with rules
)

// An Org is an organisation.
type Org struct {
	ID       auth.OrgID // generated when empty
	Name     string     // for people; the id when empty
	Profile  string     // ProfileIoT2 when empty; never changes
	Disabled bool       // nobody of it may connect
	Home     HomeOptions
	Created  time.Time

	SecondFactor bool // its members need one
	AnyClient    bool // %c in its rules stands for any client id, as in Mosquitto
	Restoring    bool // see BeginRestore

	Partitions  int    // of its messages; 1 when 0
	PartitionBy string // an engine.Layout.Key; "" with one partition
}

// OrgColumns lists the columns of one organisation, in the order ScanRow reads them.
const OrgColumns = `id, name, profile, disabled, created_at, home_anonymous, home_prefix, home_v0, second_factor, any_client, restoring <> '',
	partitions, partition_pattern`

// ScanRow reads the value from a database row.
func (o *Org) ScanRow(row store.Scanner) error {
	return row.Scan(&o.ID, &o.Name, &o.Profile, &o.Disabled, store.UnixTime(&o.Created),
		&o.Home.Anonymous, &o.Home.Prefix, &o.Home.V0, &o.SecondFactor, &o.AnyClient, &o.Restoring, &o.Partitions, &o.PartitionBy)
}

// Check reports what is wrong with the value.
func (o Org) Check() error {
	var bad iam.Mistakes
	if o.ID != "" {
		_, err := auth.ParseOrgID(string(o.ID))
		bad.Add(err)
	}
	bad.Add(iam.CheckText("name", o.Name, 100))
	switch o.Profile {
	case "", ProfileIoT2, ProfilePlain, ProfileHome:
	default:
		bad.Add(errs.E(errs.Invalid, "profile must be %q, %q or %q, is %q", ProfileIoT2, ProfilePlain, ProfileHome, o.Profile))
	}
	bad.Add(o.CheckHome())
	return bad.Err()
}

// Detail describes a new organisation for the audit record.
func (o Org) Detail() map[string]any {
	d := map[string]any{"name": o.Name, "profile": o.Profile}
	if o.Partitions > 1 {
		d["partitions"], d["partition_by"] = o.Partitions, o.PartitionBy
	}
	if o.Profile == ProfileHome {
		d["anonymous"], d["prefix"], d["v0"] = o.Home.Anonymous, o.Home.Prefix, o.Home.V0
	}
	return d
}

// ReadOrg reads one organisation from the store.
func ReadOrg(ctx context.Context, tx *store.Tx, id auth.OrgID) (Org, error) {
	const q = `SELECT ` + OrgColumns + ` FROM org WHERE id = $1`
	return iam.One[Org](tx.QueryRowContext(ctx, q, id), iam.NoOrg(id))
}

// ProfileHome is for users with a role and the topics of Hemtjänst.
const ProfileHome = profile.Home

// HomeOptions are what an organisation with the home profile chooses.
type HomeOptions = profile.HomeOptions

// CheckHome checks the options that o begins with.
func (o Org) CheckHome() error {
	switch {
	case o.Profile != ProfileHome && o.Home != HomeOptions{}:
		return errs.E(errs.Invalid, "anonymous, prefix and v0 are for organisations with profile %q", ProfileHome)
	case o.Home.Prefix && o.Home.Anonymous:
		return errs.E(errs.Invalid, "an organisation with prefixed topics cannot accept anonymous clients")
	}
	return nil
}

// hasUsers checks that o has users at all.
func (o Org) hasUsers() error {
	if o.Profile != ProfilePlain {
		return errs.E(errs.Invalid, "organisation %q has profile %q; plain users need one with profile %q",
			string(o.ID), o.Profile, ProfilePlain)
	}
	return nil
}
