package orgconfig

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// A ConfigurationDump is an organisation's configuration as a file.
type ConfigurationDump struct {
	Text    string   `json:"text" doc:"YAML, without defaults. Secrets are references to environment variables."`
	LeftOut []string `json:"left_out,omitempty" doc:"What it lacks, and why."`
	Notes   []string `json:"notes,omitempty" doc:"Why another organisation would refuse it."`
}

// A dumper writes one dump.
type dumper struct {
	*session
	leftOut   []string
	variables map[string]int             // how many secrets have each plainVariable
	live      map[*kind]map[string]*live // the sections so far
	notes     []string
}

// Dump returns the configuration of an organisation. The same configuration gives the same text.
func (s *Service) Dump(ctx context.Context, a iam.Actor, org auth.OrgID) (ConfigurationDump, error) {
	x, err := s.open(ctx, a, org)
	if err != nil {
		return ConfigurationDump{}, err
	}
	d := dumper{session: x, variables: map[string]int{}, live: map[*kind]map[string]*live{}}
	var sections []string
	for _, k := range s.kinds {
		text, err := d.section(ctx, k)
		switch {
		case errs.CodeOf(err) == errs.Denied: // all of it, because applying a part of an item would remove the rest
			d.leftOut = append(d.leftOut, k.Name+": "+errs.Message(err))
		case err != nil:
			return ConfigurationDump{}, err
		case text != "":
			sections = append(sections, text)
		}
	}
	var text strings.Builder
	for _, what := range d.leftOut {
		text.WriteString("# Left out: " + safetext.Mask(what) + "\n")
	}
	text.WriteString(cmp.Or(strings.Join(sections, "\n"), "types: []\n"))
	return ConfigurationDump{Text: text.String(), LeftOut: d.leftOut, Notes: d.notes}, nil
}

// section returns "" if there is nothing but defaults.
func (d *dumper) section(ctx context.Context, k *kind) (string, error) {
	all, err := d.readAll(ctx, k)
	if err != nil {
		return "", err
	}
	d.live[k] = all
	for _, l := range all {
		for _, field := range l.secrets {
			d.variables[plainVariable(l, field)]++
		}
	}
	content := &yaml.Node{Kind: yaml.SequenceNode}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name].namesake != nil {
			d.leftOut = append(d.leftOut, k.title(name)+": "+ambiguousName)
			continue
		}
		fields, err := d.item(ctx, all[name])
		if err != nil {
			return "", err
		}
		initial := k.Initial != nil && equal(fields, k.Initial)
		if len(fields) > 0 && !initial {
			content.Content = append(content.Content, k.node(fields))
		}
	}
	if len(content.Content) == 0 {
		return "", nil
	}
	if k.Key == "" {
		content = content.Content[0]
	}
	text, err := render(&yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{stringNode(k.Name), content}})
	return string(text), err
}

// item returns the fields of an item with its children, and with references in place of its secrets.
func (d *dumper) item(ctx context.Context, l *live) (resource.Object, error) {
	whole, err := d.withChildren(ctx, l)
	if err != nil {
		return nil, err
	}
	for _, what := range whole.leftOut {
		if !slices.Contains(d.leftOut, what) {
			d.leftOut = append(d.leftOut, what)
		}
	}
	d.noteUnknownNames(whole)
	fields := whole.fields
	if l.kind.Check != nil && l.kind.Check(fields) != nil { // a file must say "mode: off" beside network ranges
		fields = l.kind.withDefaults(fields, l.kind.Defaults)
	}
	for _, field := range l.secrets {
		fields.Set(field, map[string]string{fromEnv: d.variable(l, field)})
	}
	return fields, nil
}

// noteUnknownNames points out an item that has outlived its type or its group.
func (d *dumper) noteUnknownNames(l *live) {
	for _, key := range slices.Compact(refersTo(d.kinds, l.fields)) {
		known := d.live[key.kind]
		if known != nil && known[key.name] == nil && key.kind != l.kind && !strings.HasPrefix(key.name, records.GatewayGroups) {
			d.notes = append(d.notes, fmt.Sprintf("%s refers to %s, which does not exist; change or delete it", l.itemKey, key))
		}
	}
}

var notInVariable = regexp.MustCompile(`[^A-Z0-9]+`)

// plainVariable spells the kind, the item's name and the field with the characters that a variable may have.
func plainVariable(l *live, field string) string {
	return notInVariable.ReplaceAllString(strings.ToUpper(l.kind.Noun+"_"+l.name+"_"+field), "_")
}

// variable names the environment variable of a secret. If the plain name lacks letters of the item's name, or fits several secrets,
// it gets a hash of the item's name. A counter would pass to another item when one is added or deleted, and the secret with it.
func (d *dumper) variable(l *live, field string) string {
	name := plainVariable(l, field)
	lossy := strings.ContainsFunc(l.name, func(r rune) bool { return r > unicode.MaxASCII })
	if !lossy && d.variables[name] == 1 {
		return name
	}
	return fmt.Sprintf("%s_%.4X", name, sha256.Sum256([]byte(l.name)))
}
