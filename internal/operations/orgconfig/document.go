package orgconfig

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// The keys at the top of a file that are not sections.
const (
	nameKey = "name" // of the configuration
	orgKey  = "org"  // the only organisation that the file may be applied to
)

// A pin is the orgKey of one file.
type pin struct {
	file string
	node *yaml.Node
}

// An itemKey identifies an item. A child has its parent's name, and a single setting none.
type itemKey struct {
	kind *kind
	name string
}

func (k itemKey) String() string { return k.kind.title(k.name) }

// An entry is the desired state of an item, as a file describes it.
type entry struct {
	itemKey
	file     string
	node     *yaml.Node
	fields   resource.Object
	children []*entry             // one for each child of its kind, also if the file omits it, unless it is optional
	refs     map[string]reference // by field
	unset    []string             // the secret fields whose variables are not set
	invalid  bool

	formerName string
}

// A document is the combined content of all files.
type document struct {
	kinds  []*kind
	values map[string]string

	name     string
	pins     []pin
	sections int // how many there are, even empty ones
	entries  map[*kind][]*entry
	byKey    map[itemKey]*entry
	secrets  []string // values that no message may repeat
	mistakes []ConfigurationMistake
	omitted  int // mistakes beyond maxMistakes
	notes    []string

	expander expander
	file     string // the one that is being read
}

// readDocument reads all files, and collects their mistakes.
func readDocument(kinds []*kind, in Input) *document {
	d := &document{kinds: kinds, values: in.Values, entries: map[*kind][]*entry{}, byKey: map[itemKey]*entry{}}
	for _, file := range slices.Sorted(maps.Keys(in.Files)) {
		d.file = safetext.Mask(file)
		if err := d.readFile(in.Files[file]); err != nil {
			line := 0
			if located, ok := errors.AsType[*lineError](err); ok {
				line = located.line
			}
			d.report(d.file, line, err.Error())
		}
		for _, duplicate := range d.expander.duplicates {
			d.report(d.file, duplicate.line, duplicate.message)
		}
		d.expander.duplicates = nil
	}
	if d.sections == 0 && len(d.mistakes) == 0 { // as after a failed dump, and --prune would delete everything
		d.report(d.file, 0, `the configuration is empty; if that is meant, write a section such as "types: []" into a .yaml file`)
	}
	return d
}

func (d *document) readFile(text string) error {
	documents, err := parse(text)
	if err != nil {
		return err
	}
	for _, n := range documents {
		n, err := d.expander.expand(n, 0)
		if err != nil {
			return err
		}
		if n.Kind != yaml.MappingNode && !isNull(n) {
			d.fail(n, `a file must consist of sections, such as "types:"; keepmq org dump shows the form`)
		}
		for key, value := range pairs(n) {
			d.readSection(key, value)
		}
	}
	return nil
}

func (d *document) readSection(key, n *yaml.Node) {
	k := kindNamed(d.kinds, key.Value)
	switch {
	case strings.HasPrefix(key.Value, "x-") || key.Value == "$schema": // for anchors, and for editors
		return
	case key.Value == nameKey:
		d.readName(n)
		return
	case key.Value == orgKey:
		if r, ok := referenceOf(d.file, n); ok {
			n = &yaml.Node{Value: d.valueOf(orgKey, r, n), Line: n.Line}
		}
		d.pins = append(d.pins, pin{d.file, n})
		return
	case k == nil:
		d.fail(key, "there is no section %.60q; there are: %s", key.Value, strings.Join(namesOf(d.kinds), ", "))
	case isNull(n): // as in a file that was cut off; it would reset a setting, or let --prune delete
		d.fail(key, `%s has no content; remove the line, or write "%[1]s: %s" if it is meant to be empty`, k.Name, k.empty())
	case k.Key == "":
		d.add(d.readEntry(k, "", n))
	case n.Kind != yaml.SequenceNode:
		d.fail(n, `%s must be a list; begin each %s with "- %s: "`, k.Name, k.Noun, k.Key)
	default:
		for _, item := range n.Content {
			name := lookup(item, k.Key)
			if isNull(name) || strings.Trim(name.Value, "./") == "" {
				d.fail(item, `each %s needs its %s, as in "- %[2]s: example"`, k.Noun, k.Key)
				continue
			}
			d.add(d.readEntry(k, name.Value, item))
		}
	}
	d.sections++
}

// empty returns the content of a section that has only defaults.
func (k *kind) empty() string {
	switch {
	case k.Key != "":
		return "[]"
	case k.Value != "":
		return string(k.schema.Properties[k.Value].zero())
	}
	return "{}"
}

func namesOf(kinds []*kind) (names []string) {
	for _, k := range kinds {
		names = append(names, k.Name)
	}
	return names
}

func (d *document) readName(n *yaml.Node) {
	if err := auth.CheckName(nameKey, n.Value); err != nil {
		d.fail(n, "%s", errs.Message(err))
		return
	}
	if d.name != "" && d.name != n.Value {
		d.fail(n, "another file has the name %q; apply each configuration by itself", d.name)
	}
	d.name = n.Value
}

// allows reports whether the files may be applied to an organisation. If not, it records the mistake.
func (d *document) allows(org auth.OrgID, name string) bool {
	for _, p := range d.pins {
		wanted := p.node.Value
		_, notAnID := auth.ParseOrgID(wanted) // as with --org, no name can pass for an id
		if wanted == string(org) || notAnID != nil && strings.EqualFold(wanted, name) {
			continue
		}
		d.report(p.file, p.node.Line, fmt.Sprintf("this file is for the organisation %.100q, not for %q (%s); choose it with --org", wanted, name, org))
		return false
	}
	return true
}

func (d *document) add(e *entry) {
	if first := d.byKey[e.itemKey]; first != nil {
		d.fail(e.node, "%s is also at %s:%d; write it once", e.itemKey, first.file, first.node.Line)
		return
	}
	d.byKey[e.itemKey] = e
	d.entries[e.kind] = append(d.entries[e.kind], e)
}

func (d *document) readEntry(k *kind, name string, n *yaml.Node) *entry {
	e := &entry{itemKey: itemKey{k, name}, file: d.file, node: n, fields: resource.Object{}, refs: map[string]reference{}}
	before := d.count()
	switch {
	case isNull(n):
	case k.Value != "":
		d.readField(e, k.Value, k.Name, n)
	case n.Kind != yaml.MappingNode:
		d.fail(n, `%s must have fields, each as "field: value"`, k.Name)
	default:
		others := namesOf(k.children)
		if k.Renamable || lookup(n, renamedKey) != nil {
			others = append(others, renamedKey)
		}
		d.checkFields(n, k.schema, k.required(), others)
		d.readFormerName(e)
		for key, value := range pairs(n) {
			if k.schema.Properties[key.Value] != nil && !isNull(value) {
				d.readField(e, key.Value, key.Value, value)
			}
		}
	}
	if k.Check != nil && d.count() == before {
		if err := k.Check(e.fields); err != nil {
			d.fail(n, "%s", errs.Message(err))
		}
	}
	if k.Identify != nil {
		e.name = k.Identify(e.fields)
	}
	e.invalid = d.count() > before
	for _, child := range k.children {
		if child.Optional && isNull(lookup(n, child.Name)) {
			continue
		}
		omitted := &yaml.Node{Kind: yaml.ScalarNode, Line: n.Line}
		e.children = append(e.children, d.readEntry(child, name, cmp.Or(lookup(n, child.Name), omitted)))
	}
	return e
}

// readField reads one field of an entry. label is what the file calls it.
func (d *document) readField(e *entry, field, label string, n *yaml.Node) {
	k := e.kind
	s := k.schema.Properties[field]
	r, isReference := referenceOf(d.file, n)
	switch {
	case isReference && s.Type == aString:
		d.readReference(e, field, r, n)
	case isReference && k.Fields[field] != "": // these have no type
		e.fields[field] = d.readReferred(label, s, r, n)
	case listed(k.Secrets, field):
		d.fail(n, "%s is a secret, and must not be in this file; write {env: NAME} or {file: PATH}", label)
	case listed(k.JSON, field) && n.Kind != yaml.ScalarNode:
		e.fields.Set(field, string(d.readLiteral(label, n, true)))
	default:
		e.fields[field] = d.readValue(label, s, n)
	}
}

// readReference reads a text field of an entry, which may be a secret.
func (d *document) readReference(e *entry, field string, r reference, n *yaml.Node) {
	e.refs[field] = r
	if d.values[r.key()] == "" && r.source == fromEnv && e.kind.mayBeSecret(field) {
		e.unset = append(e.unset, field)
		return
	}
	value := d.valueOf(field, r, n)
	if value == "" {
		return
	}
	e.fields.Set(field, value)
	if e.hides(field) && !slices.Contains(d.secrets, value) {
		d.secrets = append(d.secrets, value)
	}
}

// valueOf returns the text that a reference stands for, or "" after a mistake.
func (d *document) valueOf(label string, r reference, n *yaml.Node) string {
	value := d.values[r.key()]
	d.expander.size += len(value)
	switch {
	case d.expander.size > maxExpanded:
		d.fail(n, "with its references written out, a configuration may have %d MiB; apply it in parts", maxExpanded>>20)
	case value != "":
		return value
	case r.source == fromFile:
		d.fail(n, "%s: the file %.200q is missing or empty; a path is relative to the file that names it", label, r.name)
	default:
		d.fail(n, "%s: set the environment variable %.100s", label, r.name)
	}
	return ""
}

func (k *kind) mayBeSecret(field string) bool {
	return listed(k.Secrets, field) || listed(k.Addresses, field)
}

// hides reports whether the value of a field must not be printed.
func (e *entry) hides(field string) bool {
	r, ok := e.refs[field]
	return ok && (r.source == fromEnv || e.kind.mayBeSecret(field))
}
