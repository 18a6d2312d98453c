package desired

import (
	"cmp"
	"context"

	"github.com/keepmq/keepmq/internal/device/desired/document"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// defaultsSection puts the defaults of each type, or of each group, into configuration files.
func defaultsSection(parent, noun string) resource.Section {
	return resource.Section{
		Name: "desired_state", Parent: parent, Path: "/desired-state", Value: "desired", JSON: "desired", Optional: true, Permission: "device:manage",
		Check: func(fields resource.Object) error {
			_, err := document.Parse(valuesIn(fields))
			return err
		},
		Normalise: sortValues,
		Request: func(body resource.Object, c resource.Change) {
			body["desired"] = valuesIn(c.After)
			body.Set("replace", true)
		},
		Impact: func(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
			return resource.OnlineDevices(ctx, api, noun, c.Name, "%s would get the new defaults now, and the others when they connect.")
		},
	}
}

func valuesIn(fields resource.Object) []byte { return []byte(cmp.Or(fields.Text("desired"), "{}")) }

// sortValues writes the values as the API returns them.
func sortValues(fields resource.Object) {
	values, err := document.Parse(valuesIn(fields))
	if err != nil {
		return // Check has reported it
	}
	fields.Set("desired", string(values.JSON()))
	if len(values) == 0 {
		delete(fields, "desired")
	}
}
