package leavers

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// keys handles API keys, including bridges, since each bridge is an API key.
func (r *Service) keys() *access.Handler {
	return &access.Handler{
		Read: rbac.Of(rbac.ApplicationRead), Write: rbac.Of(rbac.ApplicationWrite), OnSide: records.Side.CheckApplication, Lasting: true,
		List: listKeys, ListSeen: r.listSeenKeys, End: deleteKey, Orphan: r.orphanKey, Renew: r.renewKey,
	}
}

// A keyRow has the fields that decide whether an API key is somebody's belonging.
type keyRow struct {
	access.Belonging
	bridge   string // its name, if it is one
	rotated  bool   // a bridge's first token is shown to nobody
	tokenAt  int64
	oldUntil int64 // when the previous token ends; 0: there is none
}

func readKeys(ctx context.Context, tx *store.Tx, org auth.OrgID) ([]keyRow, error) {
	const q = `SELECT a.key, a.name, a.disabled OR COALESCE(b.disabled, FALSE), a.maker_kind, a.maker, COALESCE(b.name, ''), a.token_version > 1, a.token_at,
			CASE WHEN a.old_hash IS NULL THEN 0 ELSE a.old_until END
		FROM application a LEFT JOIN bridge b ON b.org = a.org AND b.key = a.key WHERE a.org = $1 ORDER BY a.name, a.key`
	fields := func(k *keyRow) []any {
		k.Kind, k.Secret = access.KindKey, true
		return []any{&k.ID, &k.Name, &k.Idle, &k.Owner.Kind, &k.Owner.ID, &k.bridge, &k.rotated, &k.tokenAt, &k.oldUntil}
	}
	all, err := store.Collect(ctx, tx, fields, q, org)
	if err != nil {
		return nil, fmt.Errorf("list API keys: %w", err)
	}
	return all, nil
}

func listKeys(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) ([]access.Belonging, error) {
	keys, err := readKeys(ctx, tx, org)
	if err != nil {
		return nil, err
	}
	var owned []access.Belonging
	for _, k := range keys {
		switch {
		case !owners.Has(k.Owner):
			continue
		case k.bridge != "":
			k.Kind, k.Name, k.Secret = access.KindBridge, k.bridge, k.rotated
			k.Note = "they may know its password at the other broker"
		default:
			k.Note = "they know its token"
		}
		owned = append(owned, k.Belonging)
	}
	return owned, nil
}

// listSeenKeys reads from the audit log who was shown the valid tokens of each key, since earlier releases recorded that nowhere else.
func (r *Service) listSeenKeys(ctx context.Context, tx *store.Tx, org auth.OrgID, person string, owners access.Owners) ([]access.Belonging, error) {
	keys, err := readKeys(ctx, tx, org)
	if err != nil {
		return nil, err
	}
	shownTo, err := audit.ActorsByTarget(ctx, tx, org, "application.create", "application.rotate")
	if err != nil {
		return nil, err
	}
	if err := attributeFirstKey(ctx, tx, org, shownTo); err != nil {
		return nil, err
	}
	known, err := store.Value[int64](ctx, tx, `SELECT created_at FROM person WHERE id = $1`, person)
	if err != nil {
		return nil, fmt.Errorf("read person: %w", err)
	}
	isTheirs := func(actor string) bool { return owners.Has(records.ParseLogged(actor)) }
	var seen []access.Belonging
	for _, k := range keys {
		valid := 1
		if k.oldUntil > r.core.Now().UnixMicro() {
			valid = 2
		}
		actors := shownTo[k.ID][:min(valid, len(shownTo[k.ID]))]
		switch {
		case owners.Has(k.Owner):
			continue
		case slices.ContainsFunc(actors, isTheirs):
			k.SeenBy = owners.MemberOf(records.ParseLogged(actors[slices.IndexFunc(actors, isTheirs)]))
			k.Note = "it is not theirs, but they were shown its token"
		case len(actors) < valid && k.tokenAt >= known && (k.bridge == "" || k.rotated):
			k.SeenBy, k.Unsure = person, true
			k.Note = "it is not theirs; the audit log no longer says who was shown its token"
		default:
			continue
		}
		k.Seen = true
		seen = append(seen, k.Belonging)
	}
	return seen, nil
}

// attributeFirstKey corrects shownTo for the key of the first start. The server made it, and printed its token for the first administrator.
func attributeFirstKey(ctx context.Context, tx *store.Tx, org auth.OrgID, shownTo map[string][]string) error {
	type first struct{ key, person string }
	const q = `SELECT application, person FROM installation WHERE org = $1`
	found, err := store.Collect(ctx, tx, func(f *first) []any { return []any{&f.key, &f.person} }, q, org)
	if err != nil {
		return fmt.Errorf("read installation: %w", err)
	}
	bootstrap := auth.Principal{Kind: auth.System, ID: "bootstrap"}
	for _, f := range found {
		if i := slices.Index(shownTo[f.key], bootstrap.String()); i >= 0 {
			shownTo[f.key][i] = auth.Principal{Kind: auth.Person, ID: f.person}.String()
		}
	}
	return nil
}

func keyOf(org auth.OrgID, key string) auth.Principal {
	return auth.Principal{Org: org, Kind: auth.Application, ID: key}
}

func deleteKey(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
	key := keyOf(e.Org, b.ID)
	e.Action, e.Target, e.Affected = "application.delete", b.ID, []auth.Principal{key}
	if b.Kind == access.KindBridge {
		e.Action, e.Target, e.Detail = "bridge.delete", b.Name, map[string]any{"key": b.ID}
		if err := store.Exec(ctx, tx, `DELETE FROM bridge WHERE org = $1 AND key = $2`, e.Org, b.ID); err != nil {
			return err
		}
	}
	if err := records.ReplaceGroupsOf(ctx, tx, key, nil); err != nil {
		return err
	}
	if err := records.DropUses(ctx, tx, key); err != nil {
		return err
	}
	// A restore brings a deleted key back as it was last, and could then enable it. This one is revoked.
	const revoke = `UPDATE application SET disabled = TRUE, token_hash = $3, scram = NULL, old_hash = NULL, old_scram = NULL, old_until = 0,
		token_version = token_version + 1 WHERE org = $1 AND key = $2`
	if err := store.Exec(ctx, tx, revoke, e.Org, b.ID, make([]byte, sha256.Size)); err != nil {
		return err
	}
	return store.Exec(ctx, tx, `DELETE FROM application WHERE org = $1 AND key = $2`, e.Org, b.ID)
}

func disableKey(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
	e.Action, e.Target, e.Affected = "application.disable", b.ID, []auth.Principal{keyOf(e.Org, b.ID)}
	return store.Exec(ctx, tx, `UPDATE application SET disabled = TRUE WHERE org = $1 AND key = $2`, e.Org, b.ID)
}

// orphanKey disables an API key whose owner is about to be removed. It also stores the limits that the owner's
// rights put on the key, so that the key gains no rights when somebody takes it over.
func (r *Service) orphanKey(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
	key := keyOf(e.Org, b.ID)
	before, err := records.ReadStanding(ctx, tx, e.Org, key, r.core.Now())
	if err != nil {
		return err
	}
	if limits := records.Widest(before.Rights); limits.Set != 0 { // an empty list would stand for all permissions
		const q = `UPDATE application SET permissions = $3, limited = $4 WHERE org = $1 AND key = $2`
		if err := store.Exec(ctx, tx, q, e.Org, b.ID, strings.Join(limits.Set.Names(), " "), limits.Limited); err != nil {
			return err
		}
		if err := records.ReplaceGroupsOf(ctx, tx, key, limits.Groups); err != nil {
			return err
		}
	}
	return disableKey(ctx, tx, b, e)
}

func (r *Service) renewKey(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) (secret.String, error) {
	key := keyOf(e.Org, b.ID)
	fresh, err := r.tokens.NewFresh(key)
	if err != nil {
		return secret.String{}, err
	}
	e.Action, e.Target, e.Affected = "application.rotate", b.ID, []auth.Principal{key}
	return fresh.Token, credentials.ReplaceToken(ctx, r.credentials, tx, key, credentials.Rotation{}, fresh, e)
}
