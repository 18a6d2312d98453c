package networks

import (
	"cmp"
	"context"
	"net/http"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

var sections = []resource.Section{
	{Name: "policies", Path: "/policies", Phase: resource.Restrictions, Permission: "network:write",
		Defaults: resource.ObjectOf(map[string]any{"default": "either"}),
		Request:  resetOmittedTypes, Impact: policyImpact},
	{Name: "network", Path: "/network", Phase: resource.Restrictions, Permission: "network:write", Unordered: "ranges countries",
		Defaults: resource.ObjectOf(map[string]any{"mode": "off"}), Check: checkMode, Impact: networkImpact},
}

// checkMode refuses a list that would restrict nothing, because its mode was forgotten.
func checkMode(network resource.Object) error {
	if !network.Has("mode") && (network.Has("ranges") || network.Has("countries")) {
		return errs.E(errs.Invalid, `mode is missing, so clients could connect from everywhere; add "mode: allow" or "mode: deny"`)
	}
	return nil
}

// resetOmittedTypes gives the default policy to the types that a file no longer lists.
func resetOmittedTypes(body resource.Object, c resource.Change) {
	types := c.After.Child("types")
	for typ := range c.Before.Child("types") {
		if !types.Has(typ) {
			types.Set(typ, "")
		}
	}
	body.Set("types", types)
}

func policyImpact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	body := c.After.With("default", cmp.Or(c.After.Text("default"), PolicyEither))
	resetOmittedTypes(body, c)
	var preview client.PolicyPreview
	err := api.Call(ctx, http.MethodPost, "/policies/preview", body, &preview)
	var all resource.Sentences
	all.Add(preview.Refused, "connected device", "%s would be disconnected.")
	return all, err
}

func networkImpact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	if !c.After.Has("mode") {
		return nil, nil
	}
	var cut client.NetworkCut
	err := api.Call(ctx, http.MethodPost, "/network/preview", c.After, &cut)
	var all resource.Sentences
	all.Add(cut.Refused, "connected client", "%s would be disconnected.")
	return all, err
}
