package networks

import "github.com/keepmq/keepmq/internal/storage/resource"

var sections = []resource.Section{
	{Name: "policies", Path: "/policies", Phase: resource.Restrictions, Permission: "network:write",
		Defaults: resource.Always(map[string]any{"default": "either"}),
		Request:  resetOmittedTypes},
	{Name: "network", Path: "/network", Phase: resource.Restrictions, Permission: "network:write", Unordered: "ranges countries",
		Defaults: resource.Always(map[string]any{"mode": "off"})},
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
