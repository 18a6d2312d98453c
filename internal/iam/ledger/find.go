package ledger

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/timeset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// FindCredential returns the device, API key, MQTT user or person that text names, even if
// it has been deleted. A gateway is returned as a device. Without org it finds people only.
// It checks no permission.
func (r *Service) FindCredential(ctx context.Context, org auth.OrgID, text string) (auth.Principal, error) {
	text = strings.TrimSpace(text)
	if err := iam.CheckIdentifier("credential", text, 300); err != nil {
		return auth.Principal{}, err
	}
	kind, name, _ := strings.Cut(text, ":")
	switch kind = strings.ToLower(kind); kind {
	case "gateway":
		kind = deviceFact
	case deviceFact, applicationFact, userFact, personFact, "certificate":
	default:
		kind, name = "", text
	}
	const known = `SELECT DISTINCT kind || ':' || name FROM rights_fact WHERE org = $1 AND `
	queries := map[string]string{
		deviceFact:      known + `kind = 'device' AND name IN (SELECT CAST($2 AS TEXT) UNION SELECT id || ':' || $2 FROM device_type WHERE org = $1)`,
		applicationFact: known + `kind = 'application' AND name = $2`,
		userFact:        known + `kind = 'user' AND name = $2`,
		personFact:      known + `kind = 'person' AND name = $2`,
		"certificate":   ca.DeviceOfSerial,
	}
	ctx, forms := iam.ForOrg(ctx, org), "a device id, an API key, an MQTT user name, a member's e-mail address or a certificate's serial number"
	if org == "" {
		queries = map[string]string{personFact: `SELECT 'person:' || id || $1 FROM person WHERE id = $2
			UNION SELECT 'person:' || f.name || $1 FROM org o CROSS JOIN rights_fact f WHERE f.org = o.id AND f.kind = 'person' AND f.name = $2`}
		ctx, forms = store.ForAll(ctx), "a person's id or e-mail address, since only people belong to several organisations"
	}
	var found []string
	err := r.core.View(ctx, func(tx *store.Tx) error {
		found = nil
		for k, q := range queries {
			if kind == "" || kind == k {
				name := name
				if k == personFact {
					p, known, err := records.PersonByEmail(ctx, tx, strings.ToLower(name))
					if err != nil {
						return err
					}
					if known {
						name = p.ID
					}
				}
				some, err := store.Column[string](ctx, tx, q, org, name)
				if err != nil {
					return err
				}
				found = append(found, some...)
			}
		}
		return nil
	})
	switch {
	case err != nil:
		return auth.Principal{}, err
	case len(found) == 0:
		return auth.Principal{}, errs.E(errs.NotFound, "credential %q not found; give %s", iam.Clip(text), forms)
	case len(found) > 1:
		slices.Sort(found)
		return auth.Principal{}, errs.E(errs.Invalid, "credential %q is ambiguous; give one of %s", iam.Clip(text), strings.Join(found, ", "))
	}
	p, err := records.ParseWho(found[0])
	p.Org = org
	return p, err
}

// PastOrgs returns the organisations in which a person has had rights since a time. It
// checks no permission.
func (r *Service) PastOrgs(ctx context.Context, person string, since time.Time) ([]string, error) {
	const q = `SELECT id FROM org o WHERE EXISTS (SELECT 1 FROM rights_fact f
		WHERE f.org = o.id AND kind = 'person' AND f.name = $1 AND (ended_at = 0 OR ended_at > $2)) ORDER BY id`
	return store.Column[string](store.ForAll(ctx), r.core, q, person, since.UnixMicro())
}

// RightsKnownSince returns the time since which the ledger is complete for an organisation. It returns the zero
// time if the ledger has been complete since the organisation was created.
func (r *Service) RightsKnownSince(ctx context.Context, org auth.OrgID) (time.Time, error) {
	const q = `SELECT created_at, COALESCE((SELECT MIN(began_at) FROM rights_fact WHERE org = $1 AND kind = 'start'), $2) FROM org WHERE id = $1`
	var created, began int64
	now := r.core.Now()
	err := r.core.View(iam.ForOrg(ctx, org), func(tx *store.Tx) error {
		return store.NoRow(tx.QueryRowContext(ctx, q, org, now.UnixMicro()).Scan(&created, &began), iam.NoOrg(org))
	})
	if since := timeset.Later(store.FromMicros(began), now.Add(-Keep)); since.Sub(store.FromMicros(created)) > time.Minute {
		return since, err
	}
	return time.Time{}, err
}
