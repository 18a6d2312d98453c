package safeschema

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// maxWeight is how many schemas a schema may be made of, each counted as often as it is
// referred to: a value is compared with all of them.
const maxWeight = 2000

// A weigher counts the subschemas that a value is compared with. A short schema can make validation endless, by
// referring to itself or through a chain of schemas that each refer twice to the next.
type weigher struct {
	document map[string]any
	known    map[string]int // by reference; -1: it is being weighed
	rebased  bool           // see Schema.Rebased
}

// byName lists the keywords that hold an object of subschemas with arbitrary names.
var byName = strings.Fields(`properties patternProperties dependencies dependentSchemas`)

// within lists all keywords that contain subschemas. The others hold a single one, or a list.
// Definitions are counted where they are referred to.
var within = slices.Concat(byName, strings.Fields(`allOf anyOf oneOf not if then else items prefixItems
	additionalItems additionalProperties contains propertyNames unevaluatedItems unevaluatedProperties contentSchema`))

// anchors lists the keywords that change the meaning of a reference.
var anchors = strings.Fields(`id $id $anchor $dynamicRef $dynamicAnchor $recursiveRef $recursiveAnchor`)

func (w *weigher) weigh(v map[string]any) (n int, err error) {
	n = 1
	var all []any
	for k, x := range v {
		if k == "dependencies" || k == "dependentRequired" {
			n += listed(x)
		}
		switch {
		case k == "$ref":
			text, _ := x.(string)
			more, err := w.follow(text)
			if err != nil {
				return 0, err
			}
			n += more
		case slices.Contains(anchors, k):
			return 0, fmt.Errorf("%q is not supported here", k)
		case k == "enum" || k == "required":
			l, _ := x.([]any)
			n += len(l)
		case slices.Contains(within, k):
			if l, ok := x.([]any); ok {
				all = append(all, l...)
				continue
			}
			m, _ := x.(map[string]any)
			if slices.Contains(byName, k) {
				for _, x := range m {
					all = append(all, x)
				}
				continue
			}
			all = append(all, m)
		}
	}
	for _, x := range all {
		m, _ := x.(map[string]any)
		more, err := w.weigh(m)
		if err != nil {
			return 0, err
		}
		n += more
		if n > maxWeight {
			break
		}
	}
	if n > maxWeight {
		return 0, fmt.Errorf("it is made of more than %d parts", maxWeight)
	}
	return n, nil
}

// listed counts the names in the lists of an object such as {"a": ["b", "c"]}.
func listed(v any) (n int) {
	lists, _ := v.(map[string]any)
	for _, x := range lists {
		names, _ := x.([]any)
		n += len(names)
	}
	return n
}

// follow returns the weight of a reference's target.
func (w *weigher) follow(ref string) (int, error) {
	if n, ok := w.known[ref]; n < 0 {
		return 0, errors.New("it contains itself")
	} else if ok {
		return n, nil
	}
	pointer, err := url.PathUnescape(strings.TrimPrefix(ref, "#"))
	if err != nil || !strings.HasPrefix(ref, "#") || pointer != "" && pointer[0] != '/' {
		return 0, fmt.Errorf("$ref must be #/ and a place in it, not %.100q", ref)
	}
	var at any = w.document
	for name := range strings.SplitSeq(strings.TrimPrefix(pointer, "/"), "/") {
		if pointer == "" {
			break
		}
		switch x := at.(type) {
		case map[string]any:
			_, hasID := x["$id"].(string)
			_, hasOldID := x["id"].(string)
			w.rebased = w.rebased || hasID || hasOldID
			at = x[strings.NewReplacer("~1", "/", "~0", "~").Replace(name)]
		case []any:
			i, err := strconv.Atoi(name)
			if err != nil || i < 0 || i >= len(x) {
				return 0, fmt.Errorf("there is nothing at %.100q", ref)
			}
			at = x[i]
		}
	}
	m, _ := at.(map[string]any)
	w.known[ref] = -1
	n, err := w.weigh(m)
	w.known[ref] = n
	return n, err
}
