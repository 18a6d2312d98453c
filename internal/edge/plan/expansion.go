package plan

import (
	"cmp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// Limits of a configuration with its aliases and merge keys written out. They bound the
// decoder's error messages too, which quote the keys and tags.
const (
	maxExpanded = 2 << 20 // bytes of keys, values and tags
	maxNodes    = 60_000
	maxDepth    = 16
	maxKeys     = 24 // of one mapping; the decoder compares each with every other
)

// checkExpansion refuses YAML that is short to write but expensive to decode. It leaves
// syntax errors to the decoder.
func checkExpansion(text string) error {
	// The parser itself copies the prefix of a %TAG directive into each tag that uses it.
	tags := strings.Count(text, "!")
	for line := range strings.Lines(text) {
		if strings.Contains(line, "%TAG") && tags > maxExpanded/len(line) {
			return errs.E(errs.Invalid, "the configuration could have more than %d MiB with its tags written out; remove the %%TAG line", maxExpanded>>20)
		}
	}
	var tree yaml.Node
	if yaml.Unmarshal([]byte(text), &tree) == nil {
		return new(expansion).add(&tree, 0, maxKeys)
	}
	return nil
}

// An expansion counts a tree, following each alias as often as it is used.
type expansion struct{ nodes, bytes int }

// add counts n, which may have mostKeys keys if it is a mapping.
func (e *expansion) add(n *yaml.Node, depth, mostKeys int) error {
	if n.Alias != nil {
		e.bytes += len(n.Value) // the anchor's name
	}
	n = cmp.Or(n.Alias, n)
	e.nodes++
	e.bytes += len(n.Value) + len(n.Tag)
	if e.bytes > maxExpanded {
		return errs.E(errs.Invalid, "the configuration has more than %d MiB with its anchors written out; shorten them, or use them less", maxExpanded>>20)
	}
	if e.nodes > maxNodes || depth > maxDepth || n.Kind == yaml.MappingNode && len(n.Content) > 2*mostKeys {
		return errs.E(errs.Invalid, "the configuration has too many keys or levels; a device may have %d points, each an item of a list", MaxPoints)
	}
	for i, child := range n.Content {
		mostKeys := maxKeys
		isValue := n.Kind == yaml.MappingNode && i%2 == 1
		if isValue && (n.Content[i-1].Value == "states" || n.Content[i-1].Value == "flags") {
			mostKeys = maxNodes // Names decodes these itself, in linear time
		}
		if err := e.add(child, depth+1, mostKeys); err != nil {
			return err
		}
	}
	return nil
}
