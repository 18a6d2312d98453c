package forwarding

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Belongings returns how the removal of a member finds and disables the actions and connectors whose address they chose.
func (s *Service) Belongings() *access.Handler {
	return &access.Handler{Read: rbac.Of(rbac.BridgeRead), Write: rbac.Of(rbac.BridgeWrite), ListSeen: listChosen, Renew: s.disableChosen}
}

// listChosen counts a connector as a member's choice if they chose its service, or the address of that service.
func listChosen(ctx context.Context, tx *store.Tx, org auth.OrgID, _ string, owners access.Owners) ([]access.Belonging, error) {
	type row struct{ id, kind, service, body string }
	const q = `SELECT id, kind, parent, body FROM outlet WHERE org = $1 AND kind <> $2 ORDER BY id`
	rows, err := store.Collect(ctx, tx, func(r *row) []any { return []any{&r.id, &r.kind, &r.service, &r.body} }, q, org, aService)
	if err != nil || len(rows) == 0 {
		return nil, errs.While("list actions and connectors", err)
	}
	choosers, err := access.AddressChoosers(ctx, tx, org, anAction, aConnector, aService)
	if err != nil {
		return nil, err
	}
	var chosen []access.Belonging
	for _, r := range rows {
		chooser := choosers[r.id]
		if !owners.Has(chooser) {
			chooser = choosers[r.service]
		}
		if !owners.Has(chooser) {
			continue
		}
		var x struct {
			Name string `json:"name"`
		}
		if err := json.Unmarshal([]byte(r.body), &x); err != nil {
			return nil, fmt.Errorf("read %s: %w", r.kind, err)
		}
		chosen = append(chosen, owners.Sender(r.kind, r.id, x.Name, chooser))
	}
	return chosen, nil
}

// disableChosen leaves the sealed part alone, so that it needs no key.
func (s *Service) disableChosen(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) (secret.String, error) {
	stored, err := store.Value[string](ctx, tx, `SELECT body FROM outlet WHERE org = $1 AND id = $2`, e.Org, b.ID)
	if err != nil {
		return secret.String{}, fmt.Errorf("read %s: %w", b.Kind, err)
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal([]byte(stored), &fields); err != nil {
		return secret.String{}, fmt.Errorf("decode %s: %w", b.Kind, err)
	}
	fields["enabled"] = json.RawMessage("false")
	body, err := json.Marshal(fields)
	if err != nil {
		return secret.String{}, fmt.Errorf("encode %s: %w", b.Kind, err)
	}
	e.Action, e.Target, e.Detail = b.Kind+".update", b.ID, map[string]any{"name": b.Name, "enabled": false}
	tx.OnCommit(s.Runner.Wake)
	const q = `UPDATE outlet SET enabled = FALSE, paused_by_restore = FALSE, body = $3, updated_at = $4 WHERE org = $1 AND id = $2`
	err = store.Exec(ctx, tx, q, e.Org, b.ID, string(body), s.now().UnixMicro())
	return secret.String{}, errs.While("disable "+b.Kind, err)
}
