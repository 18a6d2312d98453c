package credentials

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Moved holds the tokens of a device, a gateway, an API key or an MQTT user that move to another server. It
// must be encrypted before it leaves a server. Times are as they are stored: in microseconds, and 0 for never.
type Moved struct {
	Holder   string           `json:"holder"`             // as records.ParseWho reads it
	Token    *tokens.Portable `json:"token,omitempty"`    // nil: it cannot move
	Imported []byte           `json:"imported,omitempty"` // another broker's hash, which is good in place of Token
	Made     int64            `json:"made"`
	Until    int64            `json:"until,omitempty"`

	Previous      *tokens.Portable `json:"previous,omitempty"`       // nil: there is none, or it cannot move
	PreviousUntil int64            `json:"previous_until,omitempty"` // 0: there is none
}

// Moves reports whether the holder's current secret works on the other server.
func (m Moved) Moves() bool { return m.Token != nil || len(m.Imported) > 0 }

// A secretRow is the stored tokens of one holder, whose name has one or two parts.
type secretRow struct {
	first, second, class                     string
	imported, hash, scram, oldHash, oldScram []byte
	made, until, oldUntil                    int64
}

func (s *secretRow) fields() []any {
	return []any{&s.first, &s.second, &s.class, &s.imported, &s.hash, &s.scram, &s.oldHash, &s.oldScram, &s.made, &s.until, &s.oldUntil}
}

const (
	secretColumns  = `token_hash, scram, old_hash, old_scram, token_at, token_until, old_until`
	secretsPerPage = 250
)

var secretSources = []credentialSource{
	{auth.Device, `SELECT type, id, class, NULL, ` + secretColumns + ` FROM device WHERE org = $1 AND (type, id) > ($2, $3) ORDER BY type, id LIMIT $4`},
	{auth.Application, `SELECT key, '', '', NULL, ` + secretColumns + ` FROM application WHERE org = $1 AND key > $2 AND $3 = '' ORDER BY key LIMIT $4`},
	{auth.User, `SELECT name, '', '', imported, ` + secretColumns + ` FROM mqtt_user WHERE org = $1 AND name > $2 AND $3 = '' ORDER BY name LIMIT $4`},
}

// permitMove checks that the actor administers the server, and may change the whole organisation.
func (r *Service) permitMove(ctx context.Context, a iam.Actor, org auth.OrgID) (context.Context, error) {
	if err := a.MayAdminister(); err != nil {
		return ctx, err
	}
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.OrgWrite, rbac.WholeOrg)
	return ctx, err
}

// ExportSecrets calls fn for each holder of a token in org, outside any transaction. Tokens that were
// replaced, retired or withdrawn are not among them. The caller writes the audit record.
func (r *Service) ExportSecrets(ctx context.Context, a iam.Actor, org auth.OrgID, fn func(Moved) error) error {
	ctx, err := r.permitMove(ctx, a, org)
	if err != nil {
		return err
	}
	for _, source := range secretSources {
		if err := r.exportSource(ctx, org, source, fn); err != nil {
			return err
		}
	}
	return nil
}

func (r *Service) exportSource(ctx context.Context, org auth.OrgID, source credentialSource, fn func(Moved) error) error {
	var last secretRow
	for {
		page, err := store.Collect(ctx, r.core, (*secretRow).fields, source.query, org, last.first, last.second, secretsPerPage)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, row := range page {
			holder := auth.Principal{Org: org, Kind: source.kind, ID: row.first}
			if source.kind == auth.Device {
				holder.Kind, holder.ID = records.KindOf(row.class), row.first+":"+row.second
			}
			moved, err := r.exportRow(holder, row)
			if err != nil {
				return fmt.Errorf("read the token of %s: %w", holder, err)
			}
			if holder.Kind == auth.Gateway {
				if err := r.leaveOutLimited(ctx, holder, &moved); err != nil {
					return err
				}
			}
			if err := fn(moved); err != nil {
				return err
			}
		}
		last = page[len(page)-1]
	}
}

func (r *Service) exportRow(holder auth.Principal, row secretRow) (m Moved, err error) {
	m = Moved{Holder: holder.Kind.String() + ":" + holder.ID, Made: row.made, Until: row.until}
	if len(row.imported) > 0 {
		m.Imported, err = r.core.Ring.Open(tokens.ImportedPurpose+holder.String(), row.imported)
		return m, err
	}
	m.Token, err = r.tokens.Export(holder, row.hash, row.scram)
	if err != nil {
		return m, err
	}
	if len(row.oldHash) > 0 && row.oldUntil > r.core.Now().UnixMicro() {
		m.PreviousUntil = row.oldUntil
		m.Previous, err = r.tokens.Export(holder, row.oldHash, row.oldScram)
	}
	return m, err
}

// leaveOutLimited removes the tokens that limited accounts have issued for a gateway. On another server they would have no limit.
func (r *Service) leaveOutLimited(ctx context.Context, gateway auth.Principal, m *Moved) error {
	const q = `SELECT ` + currentVersion + ` - token_version FROM gateway_credential WHERE org = $1 AND type = $2 AND device = $3 AND token_version > 0`
	typ, id := gateway.TypeAndID()
	ages, err := store.Column[int](ctx, r.core, q, gateway.Org, typ, id)
	if err != nil {
		return fmt.Errorf("look for limited tokens of %s: %w", gateway, err)
	}
	if slices.Contains(ages, 0) {
		m.Token = nil
	}
	if slices.Contains(ages, 1) {
		m.Previous = nil
	}
	return nil
}
