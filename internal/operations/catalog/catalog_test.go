package catalog_test

import (
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/services"
	"github.com/keepmq/keepmq/internal/services/servicestest"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

func TestNothingIsDeclaredTwice(t *testing.T) {
	t.Parallel()
	owners := map[string]string{}
	for _, r := range catalog.Resources {
		claim := func(what, names string) {
			for name := range strings.FieldsSeq(names) {
				key := what + " " + name
				if other, taken := owners[key]; taken {
					t.Errorf("the %s belongs to both %q and %q", key, other, r.Name)
				}
				owners[key] = r.Name
			}
		}
		claim("route", r.Routes)
		claim("action", r.Actions)
		for _, opening := range r.Opens {
			claim("action", opening.Actions)
		}
		for _, tables := range tablesByField(r) {
			claim("table", tables)
		}
		for _, p := range r.Export {
			claim("part", p.Name)
		}
	}
}

func TestEveryDeclarationIsCollected(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("catalog.go")
	require.OK(t, err)
	err = fs.WalkDir(os.DirFS("../.."), ".", func(name string, _ fs.DirEntry, err error) error {
		if path.Base(name) == "resources.go" && !strings.Contains(string(source), "/internal/"+path.Dir(name)+`"`) {
			t.Errorf("add the Resources of %s to catalog.go", name)
		}
		return err
	})
	require.OK(t, err)
}

func TestEveryResourceStatesItsExport(t *testing.T) {
	t.Parallel()
	exported := map[string]bool{}
	for _, r := range catalog.Resources {
		if len(r.Export) == 0 && r.LeftOut == "" && r.NoExport == "" {
			t.Errorf("%s: state its Export, what is LeftOut, or why there is NoExport", r.Name)
		}
		handled := map[string]bool{}
		for _, step := range r.Import {
			handled[step.Part] = true
			if step.Phase == 0 || step.Apply == nil && step.Instead == nil && !step.Builtin {
				t.Errorf("%s: the step for %s needs a Phase, and something to do", r.Name, step.Part)
			}
		}
		for _, reminder := range r.ToDo {
			handled[reminder.Part] = true
		}
		for _, p := range r.Export {
			if handled[p.Name] == p.NoStep {
				t.Errorf("%s: the part %s needs an Import or a ToDo, or else NoStep", r.Name, p.Name)
			}
			if p.Parent != "" && !exported[p.Parent] {
				t.Errorf("%s: the part %s would be empty, because %s is not exported before it", r.Name, p.Name, p.Parent)
			}
			if (p.Parent == "devices") != (p.Devices != "") {
				t.Errorf("%s: the part %s needs Devices if, and only if, its Parent is devices", r.Name, p.Name)
			}
			exported[p.Name] = true
			delete(handled, p.Name)
		}
		for part := range handled {
			t.Errorf("%s imports the part %s, which it does not export", r.Name, part)
		}
	}
	if first := catalog.Parts[0].Name; first != "organisation" {
		t.Errorf("an export begins with %s, but needs the organisation's profile first", first)
	}
}

// New steps may come anywhere between these.
func TestOrderOfImport(t *testing.T) {
	t.Parallel()
	want := strings.Fields(`topic-rules limits types type-channels type-commands type-limits type-defaults connection-policies
		devices devices device-locations device-states groups group-devices group-defaults interfaces action-bundles
		edge-variables edge-fleets edge-versions roles teams service-accounts api-keys users users secrets-left-out issuers
		authorities recording channels retained artifacts artifact-retention dashboards type-schemas recording contacts
		webhooks alarm-rules mutes devices users credentials network locks`)
	for _, step := range catalog.Steps() {
		if len(want) > 0 && step.Part == want[0] {
			want = want[1:]
		}
	}
	if len(want) > 0 {
		t.Errorf("the step for %s is missing, or comes too early", want[0])
	}
}

func TestContainmentHasEveryDeclaredWay(t *testing.T) {
	t.Parallel()
	base := registrytest.Open(t, t.TempDir(), registry.Config{})
	stores := services.Stores{Engine: base.OpenEngine(t).Engine}
	incidents := servicestest.New(t, base, services.Config{}, services.Process{Stores: stores}).Incidents
	for _, r := range catalog.Resources {
		for _, opening := range r.Opens {
			if opening.Containment == 0 {
				t.Errorf("%s: state the Containment of %s", r.Name, opening.Kind)
			}
			if declared := opening.Containment == resource.Stop; declared != incidents.CanStop(opening.Kind) {
				t.Errorf("%s: %s needs both Containment Stop and a Way that package services adds, or neither", r.Name, opening.Kind)
			}
		}
	}
}
