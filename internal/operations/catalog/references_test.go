package catalog_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/automation"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

// storedJSON has the columns in which alarm rules, contacts, automations and the dashboards of reports keep their settings.
var storedJSON = []struct {
	column string
	typ    reflect.Type
	plain  string            // the texts that name nothing which can be deleted; a condition only compares values
	copied map[string]string // the fields whose reference is declared by another column
}{
	{column: "alarm_rule.definition", typ: reflect.TypeFor[alarm.Rule](), plain: "name where equals unit severity hours"},
	{column: "contact.options", typ: reflect.TypeFor[alert.Options](), plain: "where hours"},
	{column: "dashboard.content", typ: reflect.TypeFor[dashboard.PanelSource](), plain: "label combine where"},
	{
		column: "automation.definition", typ: reflect.TypeFor[automation.Definition](),
		plain: "name at days once cron zone payload state until_cleared where period decimal",
		copied: map[string]string{
			"on_alarm": "automation.alarm_rule", "on_clear": "automation.alarm_rule", "group": "automation.group_id", "devices": "automation_device.device",
		},
	},
}

func TestEveryReferenceInJSONIsDeclared(t *testing.T) {
	t.Parallel()
	for _, stored := range storedJSON {
		for _, field := range reflect.VisibleFields(stored.typ) {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			mayName := field.Type.Kind() == reflect.String || field.Type.Kind() == reflect.Slice || field.Type.Kind() == reflect.Map
			if !mayName || name == "" || name == "-" || slices.Contains(strings.Fields(stored.plain), name) {
				continue
			}
			declares := func(r resource.Reference) bool {
				return r.Uses != nil && (r.Column == stored.column && r.Field == name || r.Column == stored.copied[name])
			}
			if !slices.ContainsFunc(catalog.References, declares) {
				t.Errorf("if the field %s of %s names something, add it to References; else add it to storedJSON", name, stored.column)
			}
		}
	}
}

func TestReferencesLeadToResources(t *testing.T) {
	t.Parallel()
	for _, reference := range catalog.References {
		isTarget := func(r resource.Resource) bool { return r.Name == reference.To }
		if reference.To != "" && !slices.ContainsFunc(catalog.Resources, isTarget) {
			t.Errorf("%s refers to %q, which is no resource", reference.Column, reference.To)
		}
	}
}
