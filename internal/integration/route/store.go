package route

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/influx"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A record is a stored route. Its exported fields are the row's body.
type record struct {
	Spec    Spec            `json:"spec"` // as it is shown
	Owner   iam.StoredActor `json:"owner"`
	Created time.Time       `json:"created"`
	Updated time.Time       `json:"updated"`
	Format  int             `json:"format,omitempty"` // see ConvertFields

	Source json.RawMessage `json:"source,omitempty"` // see sourceState

	Earlier []revision `json:"earlier,omitempty"` // oldest first

	key     delivery.Key
	name    string
	paused  bool
	version string
	sealed  []byte

	backlogChoice string // the Change.Backlog of the edit under way, for the audit log
	readdressed   bool   // likewise: the edit chooses where messages go
}

// secrets are the content of a record's sealed part.
type secrets struct {
	From     string `json:"from"`
	To       string `json:"to"`
	Password string `json:"password,omitempty"`
	Key      string `json:"key,omitempty"`
	// Options repeats the options of the body, because an older server that pauses the route drops unknown options from the body.
	Options *destination.Options `json:"options,omitempty"`
}

// recordFormat is the Format of new records.
const recordFormat = 1

// ConvertFields stores the default of their time in the routes to InfluxDB from before stored format 13.
func ConvertFields(ctx context.Context, db store.DB) error {
	type row struct{ org, id, body string }
	all, err := store.Collect(ctx, db, func(x *row) []any { return []any{&x.org, &x.id, &x.body} }, `SELECT org, id, body FROM route`)
	if err != nil {
		return err
	}
	for _, x := range all {
		var r record
		if json.Unmarshal([]byte(x.body), &r) != nil || r.Format > 0 || kindOf(r.Spec.To).Name != influx.Kind.Name {
			continue // readRecords reports a damaged one
		}
		r.Format, r.Spec.Options.Fields = recordFormat, destination.SharedFields
		body, err := json.Marshal(r)
		if err != nil {
			return err
		}
		const q = `UPDATE route SET body = $4 WHERE org = $1 AND id = $2 AND body = $3`
		if err := db.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, q, x.org, x.id, x.body, string(body)) }); err != nil {
			return err
		}
	}
	return nil
}

// withKey returns one of the records.
func withKey(all []*record, key delivery.Key) (*record, error) {
	i := slices.IndexFunc(all, func(r *record) bool { return r.key == key })
	if i < 0 {
		return nil, errs.E(errs.NotFound, "the route was deleted")
	}
	return all[i], nil
}

func newID() string { return strings.ToLower(rand.Text()[:20]) }

func (r *record) sealedFor() []byte { return []byte("keepmq route 1\x00" + r.key.ID) }

// define gives the record a definition.
func (r *record) define(sealer *keyring.Sealer, p *plan) error {
	hidden := secrets{From: p.spec.From, To: p.spec.To, Password: p.spec.Password.Reveal(), Key: p.spec.Key.Reveal(), Options: &p.spec.Options}
	plain, err := json.Marshal(hidden) //nolint:gosec // it is sealed below
	if err != nil {
		return fmt.Errorf("encode secrets: %w", err)
	}
	r.Format = recordFormat
	r.Spec, r.sealed = p.shown(), sealer.Seal(nil, plain, r.sealedFor())
	return nil
}

// open returns the whole definition.
func (r *record) open(sealer *keyring.Sealer) (Spec, error) {
	plain, err := sealer.Open(nil, r.sealed, r.sealedFor())
	if err != nil {
		return Spec{}, fmt.Errorf("open the secrets of route %s: %w", r.name, err)
	}
	var hidden secrets
	if err := json.Unmarshal(plain, &hidden); err != nil {
		return Spec{}, fmt.Errorf("decode the secrets of route %s: %w", r.name, err)
	}
	spec := r.Spec
	spec.From, spec.To, spec.Password = hidden.From, hidden.To, secret.New(hidden.Password)
	spec.Key = secret.New(hidden.Key)
	if hidden.Options != nil {
		spec.Options = *hidden.Options
	}
	return spec, nil
}

// write stores the record under a new version.
func (r *record) write(ctx context.Context, tx *store.Tx) error {
	body, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode route: %w", err)
	}
	var settings any = r.Spec
	if devices := r.devices(); devices.Limited {
		settings = []any{r.Spec, devices.Groups}
	}
	edition, err := decision.Edition(settings)
	if err != nil {
		return fmt.Errorf("encode route: %w", err)
	}
	const q = `INSERT INTO route (org, id, name, paused, version, body, secrets, edition) VALUES ($1, $2, $3, $4, $5, $6, $7, $8)
		ON CONFLICT (org, id) DO UPDATE SET paused = excluded.paused, version = excluded.version, body = excluded.body, secrets = excluded.secrets,
			edition = excluded.edition, paused_by_restore = route.paused_by_restore AND excluded.paused`
	_, err = tx.ExecContext(ctx, q, r.key.Org, r.key.ID, r.name, r.paused, newID(), string(body), r.sealed, edition)
	return errs.While("store route", err)
}

func (r *record) delete(ctx context.Context, tx *store.Tx) error {
	_, err := tx.ExecContext(ctx, `DELETE FROM route WHERE org = $1 AND id = $2`, r.key.Org, r.key.ID)
	return errs.While("delete route", err)
}

// readRecords returns the routes of an organisation, sorted by name.
func readRecords(ctx context.Context, tx *store.Tx, org auth.OrgID) ([]*record, error) {
	type row struct {
		record
		body string
	}
	const q = `SELECT id, name, paused, version, body, secrets FROM route WHERE org = $1 ORDER BY name`
	fields := func(r *row) []any { return []any{&r.key.ID, &r.name, &r.paused, &r.version, &r.body, &r.sealed} }
	rows, err := store.Collect(ctx, tx, fields, q, org)
	if err != nil {
		return nil, fmt.Errorf("read routes: %w", err)
	}
	all := make([]*record, len(rows))
	for i := range rows {
		r := &rows[i].record
		r.key.Org = org
		if err := json.Unmarshal([]byte(rows[i].body), r); err != nil {
			return nil, fmt.Errorf("decode route %s: %w", r.name, err)
		}
		all[i] = r
	}
	return all, nil
}

func (s *Service) records(ctx context.Context, org auth.OrgID) (all []*record, err error) {
	ctx = store.ForOrg(ctx, string(org))
	all, err = store.Read(ctx, s.cfg.DB, func(tx *store.Tx) ([]*record, error) {
		return readRecords(ctx, tx, org)
	})
	return all, outage.Wrap(err)
}

// versions returns the version of every route of the installation.
func (s *Service) versions(ctx context.Context) (map[delivery.Key]string, error) {
	type row struct {
		key     delivery.Key
		version string
	}
	var rows []row
	ctx = store.ForAll(ctx)
	fields := func(r *row) []any { return []any{&r.key.Org, &r.key.ID, &r.version} }
	rows, err := store.Collect(ctx, s.cfg.DB, fields, `SELECT org, id, version FROM route`)
	all := make(map[delivery.Key]string, len(rows))
	for _, r := range rows {
		all[r.key] = r.version
	}
	return all, errs.While("list routes", err)
}
