package plan

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const clientIDKey = "client_id"

// WithoutClientIDs returns a valid configuration without the key client_id, and whether it had one. After a
// downgrade, an older agent would refuse the whole configuration because of that key, and read nothing.
func WithoutClientIDs(text string) (string, bool) {
	var document yaml.Node
	if !strings.Contains(text, clientIDKey) || yaml.Unmarshal([]byte(Clean(text)), &document) != nil {
		return text, false
	}
	removed := map[*yaml.Node]bool{}
	removeKey(&document, clientIDKey, removed)
	if len(removed) == 0 {
		return text, false
	}
	var stripped strings.Builder
	encoder := yaml.NewEncoder(&stripped)
	encoder.SetIndent(2) // the size of a configuration is limited
	if encoder.Encode(&document) != nil || encoder.Close() != nil {
		return text, false
	}
	return stripped.String(), true
}

// removeKey removes a key from all mappings in a node, and adds the keys and their values to removed.
// An alias of a removed node is replaced by that node, because its anchor is gone.
func removeKey(n *yaml.Node, key string, removed map[*yaml.Node]bool) {
	if removed[n.Alias] {
		*n = *n.Alias
		n.Anchor, n.HeadComment, n.LineComment, n.FootComment = "", "", "", ""
		return
	}
	for i := len(n.Content) - 2; n.Kind == yaml.MappingNode && i >= 0; i -= 2 {
		if n.Content[i].Value == key {
			removed[n.Content[i]], removed[n.Content[i+1]] = true, true
			n.Content = slices.Delete(n.Content, i, i+2)
		}
	}
	for _, inner := range n.Content {
		removeKey(inner, key, removed)
	}
}
