package document

import (
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// A Path is the keys that lead to a field.
type Path []string

var escaper = strings.NewReplacer(`\`, `\\`, `.`, `\.`)

// String joins the keys with dots. A dot or a backslash in a key gets a backslash before it.
func (p Path) String() string {
	keys := make([]string, len(p))
	for i, key := range p {
		keys[i] = escaper.Replace(key)
	}
	return strings.Join(keys, ".")
}

func (p Path) quoted() string { return safetext.Quote(safetext.Ellipsis(p.String(), 200)) }

// ParsePath is the inverse of Path.String.
func ParsePath(text string) (Path, error) {
	var path Path
	var key []byte
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && i+1 < len(text):
			i++
			key = append(key, text[i])
		case text[i] == '.':
			path = append(path, string(key))
			key = nil
		default:
			key = append(key, text[i])
		}
	}
	path = append(path, string(key))
	if slices.Contains(path, "") {
		return nil, errs.E(errs.Invalid, `the key %s has an empty part; write nested keys as wifi.ssid, and a dot in a key as \.`, path.quoted())
	}
	return path, nil
}

// With returns a copy of o that has a field at a path. Unlike Merge, it keeps a null.
func (o Object) With(path Path, f Field) Object {
	out := Object{}
	maps.Copy(out, o)
	if len(path) > 1 {
		f = Field{Object: o[path[0]].Object.With(path[1:], f)}
	}
	out[path[0]] = f
	return out
}

// At returns the field at a path, and reports whether there is one.
func (o Object) At(path Path) (Field, bool) {
	f, ok := o[path[0]]
	if len(path) == 1 {
		return f, ok
	}
	return f.Object.At(path[1:])
}

// Paths returns the sorted paths of all values and empty objects.
func (o Object) Paths() []Path {
	var all []Path
	for _, key := range o.keys() {
		below := o[key].Object.Paths()
		if len(below) == 0 {
			all = append(all, Path{key})
		}
		for _, rest := range below {
			all = append(all, slices.Concat(Path{key}, rest))
		}
	}
	return all
}
