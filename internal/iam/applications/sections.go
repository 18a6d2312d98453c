package applications

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// generatedClient matches the client identifier that a bridge gets if it is given none.
var generatedClient = regexp.MustCompile(`^keepmq[a-z0-9]{16}$`)

var bridgeSections = []resource.Section{{
	Name: "bridges", Path: "/bridges", Key: "name", Noun: "bridge", Phase: resource.Rules, Permission: "bridge:write",
	Secrets:  "password private_key",
	Impact:   bridgeImpact,
	Defaults: resource.ObjectOf(map[string]any{"keep_alive": 60, "mqtt_version": "5"}),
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
	b, err := r.bridgeWithSecrets(iam.ForOrg(ctx, org), org, name)
	return map[string]secret.String{"password": b.Password, "private_key": b.PrivateKey}, err
}

func bridgeImpact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	if c.Before == nil {
		return nil, nil
	}
	var bridge client.Bridge
	if err := api.Call(ctx, http.MethodGet, c.Before.Path("/bridges/{name}"), nil, &bridge); err != nil {
		return nil, err
	}
	var sessions struct{ Items []client.MQTTClient }
	if err := api.Call(ctx, http.MethodGet, "/clients?offline=true&search="+url.QueryEscape(bridge.Key), nil, &sessions); err != nil {
		return nil, err
	}
	var waiting int64
	for _, session := range sessions.Items {
		if strings.HasSuffix(session.Principal, ":"+bridge.Key) {
			waiting += session.Queued
		}
	}
	var all resource.Sentences
	if c.After == nil {
		all.Add(waiting, "waiting message", "%s would be discarded.")
		return all, nil
	}
	changes := func(field string) bool { return c.Before.Text(field) != c.After.Text(field) }
	if bridge.State.Status == "connected" {
		all = append(all, "The bridge would reconnect.")
	}
	if changes("routes") {
		all.Add(waiting, "waiting message", "Of %s, any that the new routes do not cover would be discarded.")
	}
	incoming := slices.ContainsFunc(bridge.Routes, func(x client.BridgeRoute) bool { return x.Direction != BridgeOut })
	if incoming && (changes("address") || changes("client")) {
		all = append(all, "Messages that wait in the bridge's present session at the other broker may stay there.")
	}
	return all, nil
}
