package orgconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding/unicode"
	"pgregory.net/rapid"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// gadgetAPI has the routes of a resource that this package has never heard of.
const gadgetAPI = `{"paths": {"/orgs/{org}/gadgets/{name}": {"delete": {}, "put": {"requestBody": {"content": {"application/json": {"schema": {
	"type": "object", "properties": {
		"label": {"type": "string"}, "spec": {"type": "string"}, "size": {"type": "integer"},
		"parts": {"type": ["array", "null"], "items": {"type": "object", "properties": {"label": {"type": "string"}, "weight": {"type": "number"}}}}
	}}}}}}}}}`

func gadgets(t testing.TB) []*kind {
	kinds, err := newKinds([]resource.Section{{Name: "gadgets", Path: "/gadgets", Key: "name", Noun: "gadget", JSON: "spec"}}, []byte(gadgetAPI))
	require.OK(t, err)
	return kinds
}

// roundTrip checks that an item reads back from its dump.
func roundTrip(kinds []*kind, fields resource.Object) error {
	k := kinds[0]
	want := k.canonical(fields)
	list := &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{k.node(want)}}
	text, err := render(&yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{stringNode(k.Name), list}})
	if err != nil {
		return err
	}
	d := readDocument(kinds, Input{Files: map[string]string{"f": string(text) + "\nname: next\n"}})
	if len(d.mistakes) > 0 {
		return fmt.Errorf("%v in\n%s", d.mistakes, text)
	}
	if got := k.canonical(d.entries[k][0].fields); !equal(got, want) {
		return fmt.Errorf("got %s, want %s, from\n%s", encode(got), encode(want), text)
	}
	return nil
}

func TestDumpReadsBack(t *testing.T) {
	t.Parallel()
	kinds := gadgets(t)
	special := rapid.SampledFrom([]string{
		"\n", "\n", " ", "\t", "\r", "#", ": ", "- ", "<<", "null", "~", "NO", "true", "007", "1e999", "2026-01-01", "env", "---",
	})
	text := rapid.Map(rapid.SliceOfN(rapid.OneOf(special, rapid.String()), 0, 4), func(parts []string) string { return strings.Join(parts, "") })
	rapid.Check(t, func(t *rapid.T) {
		err := roundTrip(kinds, resource.ObjectOf(map[string]any{
			"name": "one", "label": text.Draw(t, "label"), "size": rapid.Int64().Draw(t, "size"),
			"spec":  string(encode(rapid.MapOf(text, text).Draw(t, "spec"))),
			"parts": []any{map[string]any{"label": text.Draw(t, "part"), "weight": rapid.Float64().Draw(t, "weight")}},
		}))
		require.OK(t, err)
	})
}

func FuzzDocument(f *testing.F) {
	f.Add("x-a: &a {size: 1}\ngadgets:\n- {<<: *a, name: a, label: {env: A}, spec: {b: [1.0, null]}, parts: [{weight: 2}]}\n---\nname: n")
	f.Add("gadgets:\n- name: a\n  label: |+\n    text\n\n")
	kinds := gadgets(f)
	f.Fuzz(func(t *testing.T, text string) {
		d := readDocument(kinds, Input{Files: map[string]string{"f": text}, Values: map[string]string{"env:A": "value"}})
		for _, e := range d.byKey {
			if err := roundTrip(kinds, e.fields); err != nil && !e.invalid {
				t.Fatal(err)
			}
		}
	})
}

func TestLoadFolder(t *testing.T) {
	const text = "gadgets:\n- name: Kühlung\n  spec: {file: ..\\templates\\t.yaml}\n  label: {env: LABEL}\n"
	windows, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(text, "\n", "\r\n"))
	require.OK(t, err)
	t.Chdir(t.TempDir())
	err = os.CopyFS("config", fstest.MapFS{
		"plant/A.YML":        {Data: []byte(windows)},
		"plant/._A.YML":      {Data: []byte("\x00 from macOS")},
		"legacy.yaml":        {Data: []byte("# K\xfchlung")},
		"templates/t.yaml":   {Data: []byte("a: 1\nb: 2\n")},
		".github/check.yaml": {Data: []byte("on: push")},
		"README.md":          {Data: []byte("# Ours")},
	})
	require.OK(t, err)
	got, err := Load([]string{"./config/", "-"}, strings.NewReader("name: n"), strings.ToLower)
	want := Input{
		Files:  map[string]string{"config/plant/A.YML": text, "config/legacy.yaml": "# Kühlung", "stdin": "name: n"},
		Values: map[string]string{"file:config/templates/t.yaml": "a: 1\nb: 2\n", "env:LABEL": "label"},

		NotUTF8: map[string]bool{"config/legacy.yaml": true},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v", got, err)
	}
	if d := readDocument(gadgets(t), got); len(d.mistakes) > 0 {
		t.Error(d.mistakes)
	}
}

// Grafana's provisioning missed a linked folder (grafana/grafana#11958) and the links of a ConfigMap (grafana/grafana#28468).
func TestLoadFollowsLinks(t *testing.T) {
	t.Chdir(t.TempDir())
	err := os.CopyFS(".", fstest.MapFS{
		"mount/..2026/a.yaml":     {Data: []byte("name: a")},
		"mount/..2026/sub/b.yaml": {Data: []byte("name: b")},
		"mount/..2026/sub/loop":   {Data: []byte("../.."), Mode: fs.ModeSymlink},
		"mount/..data":            {Data: []byte("..2026"), Mode: fs.ModeSymlink},
		"mount/a.yaml":            {Data: []byte("..data/a.yaml"), Mode: fs.ModeSymlink},
		"mount/sub":               {Data: []byte("..data/sub"), Mode: fs.ModeSymlink},
		"current":                 {Data: []byte("mount"), Mode: fs.ModeSymlink},
		"broken/sub":              {Data: []byte("missing"), Mode: fs.ModeSymlink},
	})
	require.OK(t, err)
	got, err := Load([]string{"current"}, nil, os.Getenv)
	want := map[string]string{"current/a.yaml": "name: a", "current/sub/b.yaml": "name: b"}
	if err != nil || !reflect.DeepEqual(got.Files, want) {
		t.Errorf("got %v, %v", got.Files, err)
	}
	if _, err := Load([]string{"broken"}, nil, os.Getenv); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a broken link gives %v", err)
	}
}

// https://github.com/adorsys/keycloak-config-cli/issues/240
func TestReferenceInsideJSON(t *testing.T) {
	t.Parallel()
	values := map[string]string{"env:PW": `{"pw":"secret"}`, "file:pw.txt": "secret"}
	for spec, want := range map[string]struct{ mistakes, notes int }{
		`{wifi: {pw: {env: PW}}}`:     {mistakes: 1},
		`{all: [{file: pw.txt}]}`:     {mistakes: 1},
		`{deploy: {env: prod}}`:       {notes: 1},
		`{env: PW}`:                   {},
		`'{"pw": {"env": "PW"}}'`:     {},
		`{deploy: {env: PW, n: 1}}`:   {},
		`{properties: {env: {a: b}}}`: {},
	} {
		d := readDocument(gadgets(t), Input{Files: map[string]string{"f": "gadgets: [{name: a, spec: " + spec + "}]"}, Values: values})
		if len(d.mistakes) != want.mistakes || len(d.notes) != want.notes {
			t.Errorf("%s has the mistakes %v and the notes %q", spec, d.mistakes, d.notes)
		}
	}
}

func TestLoadRefusesMixedEncodings(t *testing.T) {
	_, err := Load([]string{"-"}, strings.NewReader("name: Müller\n# caf\xe9\n"), os.Getenv)
	if err == nil || !strings.Contains(err.Error(), "stdin: line 2 has text that is not UTF-8") {
		t.Errorf("got %v", err)
	}
}
