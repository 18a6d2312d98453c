package reading

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// bareItem is the field that holds an item which is a single value, as in {"1767225600": 21.5}.
const bareItem = "@value"

// The codes of good quality in OPC DA, which Sparkplug and most gateways use.
const (
	firstGoodQuality = 192
	lastGoodQuality  = 255
)

// GoodQuality reports whether a quality marks its value as reliable.
func GoodQuality(v any) bool {
	word := strings.ToLower(strings.TrimSpace(writtenAs(v)))
	code := countOf(v)
	return word == "true" || word == "ok" || strings.HasPrefix(word, "good") || code >= firstGoodQuality && code <= lastGoodQuality
}

// IsList reports whether the device's type states that a field is a list of readings.
func (e *Event) IsList(field string) bool { return e.listAt(field) != List{} }

func (e *Event) listAt(field string) List {
	m := e.meanings.Of(field)
	if m == nil || strings.HasSuffix(field, "]") && e.meanings[field] == nil { // an item is not its list
		return List{}
	}
	return m.List
}

// addList adds v if it is the list of readings that the type has stated for a field, and reports
// whether it is. One that only looks like such a list is reported, and left to the caller.
func (e *Event) addList(field string, v any, at time.Time) bool {
	l := e.listAt(field)
	if l.Positions {
		return false
	}
	if event, ok := v.(map[string]any); ok && field == WholePayload && l.Name == ListKey && !e.lacksTime(event) {
		at = e.takeTime(event) // that key names no reading
	}
	items := l.items(v)
	if !slices.ContainsFunc(items, l.fits) {
		e.guessList(field, v)
		return false
	}
	prefix := field
	if l.Flat || field == WholePayload {
		prefix = e.channel
	}
	for _, item := range items {
		e.addItem(prefix, l, item, at)
	}
	return true
}

// items returns each item of a list as an object. It does not change v.
func (l List) items(v any) (items []map[string]any) {
	if l == (List{}) {
		return nil
	}
	if list, ok := v.([]any); ok {
		for _, item := range list {
			items = append(items, itemFields(item))
		}
		return items
	}
	object, _ := v.(map[string]any)
	if l.Name == ListKey || l.Time == ListKey {
		for _, key := range slices.Sorted(maps.Keys(object)) {
			item := itemFields(object[key])
			item[ListKey] = key
			items = append(items, item)
		}
		return items
	}
	if _, ok := object[cmp.Or(l.Name, l.Time)].([]any); ok {
		return rowsOf(object)
	}
	return []map[string]any{object} // some senders leave out the brackets around a single item
}

// itemFields returns an item as an object that may be changed.
func itemFields(item any) map[string]any {
	switch item := item.(type) {
	case map[string]any:
		return maps.Clone(item)
	case []any:
		fields := make(map[string]any, len(item))
		for i, v := range item {
			fields[strconv.Itoa(i)] = v
		}
		return fields
	}
	return map[string]any{bareItem: item}
}

// rowsOf returns the rows of an object that has a list for each column. Its other fields go into the last row.
func rowsOf(object map[string]any) (rows []map[string]any) {
	others := map[string]any{}
	for name, v := range object {
		column, ok := v.([]any)
		if !ok {
			others[name] = v
		}
		for i, cell := range column {
			if i == len(rows) {
				rows = append(rows, map[string]any{})
			}
			rows[i][name] = cell
		}
	}
	if len(rows) > 0 {
		maps.Copy(rows[len(rows)-1], others)
	}
	return rows
}

// fits reports whether an item has the part that sets it apart from the others.
func (l List) fits(item map[string]any) bool {
	holder, name := FindPath(item, cmp.Or(l.Name, l.Time))
	if l.Name == "" && l.Time == ListKey {
		return looksLikeTime(holder[name])
	}
	return holder[name] != nil
}

// takePath removes a field from an object, and returns it or nil.
func takePath(fields map[string]any, path string) any {
	holder, name := FindPath(fields, path)
	v := holder[name]
	delete(holder, name)
	return v
}

// addItem adds one item of a list. at is the time of its event.
func (e *Event) addItem(prefix string, l List, item map[string]any, at time.Time) {
	if !l.fits(item) && l.Time == ListKey && l.Name == "" { // an ordinary field between the times
		prefix = joinNames(prefix, writtenAs(takePath(item, ListKey)))
		l = List{}
	}
	name := writtenAs(takePath(item, l.Name))
	when := takePath(item, l.Time)
	quality := takePath(item, l.Quality)
	unit := writtenAs(takePath(item, l.Unit))
	channel := joinNames(prefix, name)
	switch lost := countValues(item); {
	case lost == 0:
		return
	case l.Name != "" && name == "":
		e.problem("list name", lost, "An item of a list lacks its name in %s, and is left out. Check the type's channels.", QuoteChannel(l.Name))
		return
	case quality != nil && !GoodQuality(quality):
		e.problem("quality", lost, "A value of %s has bad quality, and is left out. Check the sensor and its connection.", QuoteChannel(channel))
		if t, ok := ParseTime(when); ok && t.Sub(e.arrived) <= MaxAhead {
			at = t
		}
		e.fail(channel, at)
		return
	}
	if t, ok := ParseTime(when); ok {
		at = e.plausible(l.Time, t, countOf(when))
	} else if l.Time != "" {
		e.problem("list time", 0, "An item of a list has no time in %s, and gets that of its event. Send one with an offset, or a number since 1970.",
			QuoteChannel(l.Time))
	}
	if l.Time == "" && !e.lacksTime(item) {
		at = e.takeTime(item)
	}
	first := len(e.Values)
	for _, path := range []string{l.Value, bareItem} {
		value, own := takePath(item, path), cmp.Or(channel, e.name)
		value, unit = e.inExpectedUnit(own, value, unit)
		switch {
		case value == nil:
		case e.hasOtherUnit(own, unit, e.meanings.Of(own)):
			e.fail(own, at)
		default:
			e.add(own, value, at)
		}
	}
	e.setUnit(e.Values[first:], unit)
	e.addFields(channel, item, at)
}

func joinNames(prefix, name string) string {
	if prefix == "" || name == "" {
		return prefix + name
	}
	return prefix + "." + name
}
