package records

import (
	"context"
	"maps"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The profiles, which name the first TopicSettings of an organisation.
const (
	ProfileIoT2  = profile.IoT2
	ProfilePlain = profile.Plain
	ProfileHome  = profile.Home
)

// TopicSettings are the choices of an organisation about its topics.
type TopicSettings = profile.Settings

// An Org is an organisation.
type Org struct {
	ID       auth.OrgID // generated when empty
	Name     string     // for people; the id when empty
	Profile  string     // with which it was created, ProfileIoT2 when empty; ask TopicSettings instead
	Disabled bool       // nobody of it may connect
	Created  time.Time

	TopicSettings             // those of the Profile when zero
	Home          HomeOptions // of Hemtjänst

	SecondFactor bool // its members need one
	AnyClient    bool // %c in its rules stands for any client id, as in Mosquitto
	Restoring    bool // see BeginRestore

	Partitions  int    // of its messages; 1 when 0
	PartitionBy string // an engine.Layout.Key; "" with one partition
}

// OrgColumns lists the columns of one organisation, in the order ScanRow reads them.
const OrgColumns = `id, name, profile, disabled, created_at, home_anonymous, home_prefix, home_v0, second_factor, any_client, restoring <> '',
	partitions, partition_pattern, watson, own_topics, hemtjanst`

// ScanRow reads the value from a database row.
func (o *Org) ScanRow(row store.Scanner) error {
	return row.Scan(&o.ID, &o.Name, &o.Profile, &o.Disabled, store.UnixTime(&o.Created),
		&o.Home.Anonymous, &o.Home.Prefix, &o.Home.V0, &o.SecondFactor, &o.AnyClient, &o.Restoring, &o.Partitions, &o.PartitionBy,
		&o.Watson, &o.OwnTopics, &o.Hemtjanst)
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
	return bad.Err()
}

// Detail describes a new organisation for the audit record.
func (o Org) Detail() map[string]any {
	d := map[string]any{"name": o.Name, "profile": o.Profile}
	if o.TopicSettings != profile.FirstSettings(o.Profile) {
		maps.Copy(d, TopicsDetail(o.TopicSettings))
	}
	if o.Partitions > 1 {
		d["partitions"], d["partition_by"] = o.Partitions, o.PartitionBy
	}
	if o.Hemtjanst {
		d["anonymous"], d["prefix"], d["v0"] = o.Home.Anonymous, o.Home.Prefix, o.Home.V0
	}
	return d
}

// ReadOrg reads one organisation from the store.
func ReadOrg(ctx context.Context, tx *store.Tx, id auth.OrgID) (Org, error) {
	const q = `SELECT ` + OrgColumns + ` FROM org WHERE id = $1`
	return iam.One[Org](tx.QueryRowContext(ctx, q, id), iam.NoOrg(id))
}

// TopicsDetail describes settings for an audit record.
func TopicsDetail(s TopicSettings) map[string]any {
	return map[string]any{"watson": s.Watson, "own_topics": s.OwnTopics, "hemtjanst": s.Hemtjanst}
}

// HomeOptions are what an organisation with Hemtjänst chooses.
type HomeOptions = profile.HomeOptions

// CheckHome checks the options that o begins with.
func (o Org) CheckHome() error {
	switch {
	case !o.Hemtjanst && o.Home != HomeOptions{}:
		return errs.E(errs.Invalid, "anonymous, prefix and v0 are options of Hemtjänst; give the profile %q", ProfileHome)
	case o.Home.Prefix && o.Home.Anonymous:
		return errs.E(errs.Invalid, "an organisation with prefixed topics cannot accept anonymous clients")
	}
	return nil
}
