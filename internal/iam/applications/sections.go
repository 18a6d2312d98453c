package applications

import (
	"context"
	"regexp"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// generatedClient matches the client identifier that a bridge gets if it is given none.
var generatedClient = regexp.MustCompile(`^keepmq[a-z0-9]{16}$`)

var bridgeSections = []resource.Section{{
	Name: "bridges", Path: "/bridges", Key: "name", Noun: "bridge", Phase: resource.Rules, Permission: "bridge:write",
	Secrets:  "password private_key",
	Defaults: resource.Always(map[string]any{"keep_alive": 60}),
	Read: func(_ context.Context, _ resource.API, bridge resource.Object) (resource.Object, error) {
		// With the same identifier, the bridges of two organisations would disconnect each other.
		if generatedClient.MatchString(bridge.Text("client")) {
			return bridge.With("client", ""), nil
		}
		return bridge, nil
	},
}}

// StoredBridgeSecrets returns what the API hides of a bridge, by field, for comparison with a
// configuration file. It checks no permission.
func (r *Service) StoredBridgeSecrets(ctx context.Context, org auth.OrgID, name string) (map[string]secret.String, error) {
	ctx = iam.ForOrg(ctx, org)
	b, err := store.Read(ctx, r.core, func(tx *store.Tx) (Bridge, error) { return readBridge(ctx, tx, org, name) })
	if err != nil {
		return nil, err
	}
	b, err = r.OpenBridge(ctx, b)
	return map[string]secret.String{"password": b.Password, "private_key": b.PrivateKey}, err
}
