package reading

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// ListKey replaces a field's name if the list is an object, and stands for each item's key.
const ListKey = "@key"

// A List says where the items of a list of readings have their parts. Each is a path with dots.
// In an item that is itself a list, as in [time, value], it is a position from 0.
type List struct {
	Name    string `json:"name,omitempty"`
	Value   string `json:"value,omitempty"`
	Time    string `json:"time,omitempty"`
	Quality string `json:"quality,omitempty"`
	Unit    string `json:"unit,omitempty"`
	// Flat leaves the list's own name out of the names of its channels.
	Flat bool `json:"flat,omitempty"`
	// Positions says that each position is a channel, as it is without a statement.
	Positions bool `json:"positions,omitempty"`
}

// A listPart is one of the paths of a List, with its name in the text form.
type listPart struct {
	name string
	path *string
}

func (l *List) parts() []listPart {
	return []listPart{{"name", &l.Name}, {"value", &l.Value}, {"time", &l.Time}, {"quality", &l.Quality}, {"unit", &l.Unit}}
}

// ParseList reads a List as people type it, such as "name=id,value=v,time=t".
func ParseList(text string) (List, error) {
	var l List
	parts := l.parts()
	for word := range strings.SplitSeq(text, ",") {
		word = strings.TrimSpace(word)
		name, path, _ := strings.Cut(word, "=")
		i := slices.IndexFunc(parts, func(p listPart) bool { return p.name == strings.TrimSpace(name) })
		switch {
		case word == "":
		case word == "flat":
			l.Flat = true
		case word == "positions":
			l.Positions = true
		case i < 0 || path == "" || *parts[i].path != "":
			return List{}, errs.E(errs.Invalid, "list: %s is unknown or repeated; give name=, value=, time=, quality=, unit= and flat, "+
				"as in name=id,value=v,time=t, or positions", QuoteChannel(word))
		default:
			*parts[i].path = strings.TrimSpace(path)
		}
	}
	return l, l.check()
}

// String writes a List in the form that ParseList reads.
func (l List) String() string {
	var words []string
	for _, p := range l.parts() {
		if *p.path != "" {
			words = append(words, p.name+"="+*p.path)
		}
	}
	if l.Flat {
		words = append(words, "flat")
	}
	if l.Positions {
		words = append(words, "positions")
	}
	return strings.Join(words, ",")
}

func (l List) check() error {
	switch {
	case l == List{}, l == List{Positions: true}:
		return nil
	case l.Positions:
		return errs.E(errs.Invalid, "list: positions stands alone; remove it, or the rest")
	case l.Name == "" && l.Time == "":
		return errs.E(errs.Invalid, "list: give the field with each reading's name, its time, or both, as in name=id,value=v,time=t")
	}
	used := map[string]bool{}
	for _, p := range l.parts() {
		path := *p.path
		if strings.Contains(path, ",") || !safetext.IsLine(path, MaxLine) {
			return errs.E(errs.Invalid, "list: %s must be one line of at most %d characters, without a comma", p.name, MaxLine)
		}
		if path != "" && used[path] {
			return errs.E(errs.Invalid, "list: %s has the same field as another part; give each its own", p.name)
		}
		used[path] = true
	}
	return nil
}
