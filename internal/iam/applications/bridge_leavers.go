package applications

import (
	"cmp"
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// ChosenBridges returns how the removal of a member finds and disables the bridges whose address they chose.
func ChosenBridges() *access.Handler {
	return &access.Handler{Read: rbac.Of(rbac.BridgeRead), Write: rbac.Of(rbac.BridgeWrite), ListSeen: listChosenBridges, Renew: disableChosenBridge}
}

func readBridges(ctx context.Context, tx *store.Tx, org auth.OrgID) ([]Bridge, error) {
	all, err := store.List(ctx, tx, (*Bridge).ScanRow, `SELECT `+bridgeColumns+` FROM bridge WHERE org = $1 ORDER BY name`, org)
	return all, errs.While("list bridges", err)
}

func listChosenBridges(ctx context.Context, tx *store.Tx, org auth.OrgID, _ string, owners access.Owners) (chosen []access.Belonging, _ error) {
	all, err := readBridges(ctx, tx, org)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	choosers, err := access.AddressChoosers(ctx, tx, org, "bridge")
	if err != nil {
		return nil, err
	}
	for _, b := range all {
		key, err := records.ReadApplication(ctx, tx, org, b.Key)
		if err != nil {
			return nil, err
		}
		if chooser := cmp.Or(choosers[b.Name], key.Maker); owners.Has(chooser) {
			chosen = append(chosen, owners.Sender(access.KindBridge, b.Key, b.Name, chooser))
		}
	}
	return chosen, nil
}

func disableChosenBridge(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) (secret.String, error) {
	e.Action, e.Target, e.Detail = "bridge.disable", b.Name, map[string]any{"key": b.ID}
	e.Affected = []auth.Principal{Bridge{Org: e.Org, Key: b.ID}.Principal()}
	err := store.Exec(ctx, tx, `UPDATE bridge SET disabled = TRUE, paused_by_restore = FALSE WHERE org = $1 AND key = $2`, e.Org, b.ID)
	return secret.String{}, errs.While("disable bridge", err)
}

// bridgeUses returns the devices that the outgoing topics of bridges name.
func bridgeUses(ctx context.Context, tx *store.Tx, org auth.OrgID) (uses []resource.Use, _ error) {
	all, err := readBridges(ctx, tx, org)
	for _, b := range all {
		dependent := resource.Dependent{Noun: "bridge", Name: b.Name, Section: "bridges", Read: "bridge:read", Sends: true}
		for _, x := range b.Routes {
			if x.Direction == BridgeIn {
				continue
			}
			for _, device := range resource.DevicesInFilter(x.Local + x.Filter) {
				uses = append(uses, resource.Use{Dependent: dependent, Target: device})
			}
		}
	}
	return uses, err
}
