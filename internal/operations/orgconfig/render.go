package orgconfig

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
	"go.yaml.in/yaml/v3"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// The texts that a comparison shows in place of a secret.
const (
	hiddenValue    = "(hidden)"
	newHiddenValue = "(hidden, new value)"
)

// node returns an item as a file has it. fields may include its children.
func (k *kind) node(fields resource.Object) *yaml.Node {
	n := nodeOf(encode(fields))
	for key, value := range pairs(n) {
		if listed(k.JSON, key.Value) {
			*value = *structured(value)
		}
		if child := kindNamed(k.children, key.Value); child != nil {
			*value = *child.node(fields.Child(key.Value))
		}
	}
	arrange(n, k.schema)
	if k.Value != "" {
		return cmp.Or(lookup(n, k.Value), nodeOf(k.schema.Properties[k.Value].zero()))
	}
	return n
}

// structured returns a text in JSON as YAML, if that reads back the same.
func structured(text *yaml.Node) *yaml.Node {
	if !strings.HasPrefix(text.Value, "{") || !json.Valid([]byte(text.Value)) {
		return text
	}
	const enclosingLevels = 10
	var e expander
	n, err := e.expand(nodeOf([]byte(text.Value)), enclosingLevels)
	if err != nil || len(e.duplicates) > 0 || hasReference(n) {
		return text
	}
	return n
}

// hasReference reports whether Load would read a file or a variable for something in n.
func hasReference(n *yaml.Node) bool {
	_, found := referenceOf("", n)
	return found || slices.ContainsFunc(n.Content, hasReference)
}

// arrange orders fields for reading: short values before long ones, and required ones first.
func arrange(n *yaml.Node, s *schema) {
	if s == nil || s.Type != anObject && s.Type != anArray {
		return
	}
	if n.Kind == yaml.SequenceNode {
		for _, item := range n.Content {
			arrange(item, s.Items)
		}
		return
	}
	rank := func(pair []*yaml.Node) int {
		if _, isReference := referenceOf("", pair[1]); !isReference && len(pair[1].Content) > 0 || strings.Contains(pair[1].Value, "\n") {
			return len(s.Required) + 1
		}
		if i := slices.Index(s.Required, pair[0].Value); i >= 0 {
			return i
		}
		return len(s.Required)
	}
	sorted := slices.SortedStableFunc(slices.Chunk(n.Content, 2), func(a, b []*yaml.Node) int { return rank(a) - rank(b) })
	n.Content = slices.Concat(sorted...)
	for key, value := range pairs(n) {
		arrange(value, s.Properties[key.Value])
	}
}

func render(n *yaml.Node) ([]byte, error) {
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(n), encoder.Close())
	return text.Bytes(), errs.While("write YAML", err)
}

// lines returns a change as the lines of a unified diff, without its headers.
func (c *change) lines() ([]string, error) {
	var texts [2][]byte
	before, after := c.before.content(), c.withInline()
	if c.action() == Update && (len(before) > 0 && len(after) > 0 || !c.kind.hasDelete) {
		before, after = c.kind.withDefaults(before, after), c.kind.withDefaults(after, before)
	}
	for i, fields := range []resource.Object{before, after} {
		if len(fields) == 0 && c.kind.Value == "" { // a single value is shown even if it is zero
			continue
		}
		text, err := render(c.kind.node(c.masked(fields)))
		if err != nil {
			return nil, err
		}
		texts[i] = text
	}
	const headers = 4 // with that of the first hunk
	lines := strings.Split(strings.TrimSuffix(string(diff.Diff("", texts[0], "", texts[1])), "\n"), "\n")
	lines = lines[min(headers, len(lines)):]
	for i, line := range lines {
		if strings.HasPrefix(line, "@@") {
			lines[i] = "  …"
		} else {
			lines[i] = line[:1] + " " + line[1:]
		}
	}
	return lines, nil
}

// withDefaults writes out the default of each field for which the other side of a change has a different value.
func (k *kind) withDefaults(fields, other resource.Object) resource.Object {
	for name, value := range k.defaults() {
		if fields[name] == nil && other[name] != nil {
			fields = fields.With(name, value)
		}
	}
	return fields
}

// secretAddress matches a URL that may have a password or a token.
var secretAddress = regexp.MustCompile(`(?is)://.*(@|password|token|secret)|^\s*https?://[^/?]*[/?].`)

// masked returns one side of a change without secrets.
func (c *change) masked(fields resource.Object) resource.Object {
	shown := maps.Clone(fields)
	for field, value := range fields {
		old := c.before.content()[field]
		isOld := bytes.Equal(value, old)
		hide := isOld && slices.Contains(c.before.secrets, field) ||
			c.entry != nil && c.entry.hides(field) ||
			listed(c.kind.Addresses, field) && secretAddress.MatchString(fields.Text(field))
		if !hide {
			continue
		}
		placeholder := hiddenValue
		if old != nil && !isOld {
			placeholder = newHiddenValue
		}
		// A reviewer must see where data would go.
		if u, err := url.Parse(fields.Text(field)); err == nil && u.Scheme == "https" && listed(c.kind.Addresses, field) {
			placeholder = "https://" + u.Host + "/" + placeholder
		}
		shown.Set(field, placeholder)
	}
	for _, child := range c.inline {
		if shown.Has(child.kind.Name) {
			shown.Set(child.kind.Name, child.masked(child.after))
		}
	}
	return shown
}
