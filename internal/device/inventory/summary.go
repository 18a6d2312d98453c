package inventory

import (
	"slices"
	"sort"
	"strings"
	"unique"

	"github.com/keepmq/keepmq/internal/base/natural"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A summary is what a device is searched, sorted and counted by.
type summary struct {
	text      string // its ID, followed by the folded text that searches look in
	typ       unique.Handle[string]
	firmware  unique.Handle[string]
	gateway   unique.Handle[records.DeviceName]
	leftAt    int64 // when it last disconnected, in Unix microseconds; 0: never
	idLength  uint8
	connected bool
	disabled  bool
}

var noGateway = unique.Make(records.DeviceName{})

func summarise(name, gateway records.DeviceName, info records.DeviceInfo) summary {
	return summary{
		text:     name.ID + searchText(name, info),
		idLength: uint8(len(name.ID)), //nolint:gosec // an ID has at most 128 bytes
		typ:      unique.Make(name.Type),
		firmware: unique.Make(prefix(info.FirmwareVersion, maxFirmware)),
		gateway:  unique.Make(gateway),
	}
}

func (d *summary) id() string { return d.text[:d.idLength] }

func (d *summary) name() records.DeviceName {
	return records.DeviceName{Type: d.typ.Value(), ID: d.id()}
}

// contains reports whether each of the folded terms occurs in the device's text.
func (d *summary) contains(terms []string) bool {
	text := d.text[d.idLength:]
	for _, term := range terms {
		if !strings.Contains(text, term) {
			return false
		}
	}
	return true
}

// compareNames orders devices naturally by ID, and those with the same ID by type.
func compareNames(a, b records.DeviceName) int {
	if order := natural.Compare(a.ID, b.ID); order != 0 {
		return order
	}
	return natural.Compare(a.Type, b.Type)
}

// summaries are in the order of compareNames, so a position stands for a name when sorting.
type summaries []summary

func (all summaries) sort() {
	slices.SortFunc(all, func(a, b summary) int { return compareNames(a.name(), b.name()) })
}

// find returns the position that a device has, or would have.
func (all summaries) find(name records.DeviceName) (position int, found bool) {
	return sort.Find(len(all), func(i int) int { return compareNames(name, all[i].name()) })
}

// replace puts in the existing devices, and removes those of names that are not among them.
// It works in place.
func (all summaries) replace(names []records.DeviceName, existing []summary) summaries {
	current := make(map[records.DeviceName]summary, len(existing))
	for _, d := range existing {
		current[d.name()] = d
	}
	var added summaries
	var deleted []int
	for _, name := range names {
		d, exists := current[name]
		position, known := all.find(name)
		switch {
		case exists && known:
			all[position] = d
		case exists:
			added = append(added, d)
		case known:
			deleted = append(deleted, position)
		}
	}
	if len(deleted) > 0 {
		for _, position := range deleted {
			all[position] = summary{}
		}
		all = slices.DeleteFunc(all, func(d summary) bool { return d.text == "" })
	}
	return all.insert(added)
}

// insert merges in new devices from the back, so that each old one moves once at most.
func (all summaries) insert(added summaries) summaries {
	added.sort()
	unmoved := len(all)
	all = append(all, added...)
	for i, d := range slices.Backward(added) {
		position, _ := all[:unmoved].find(d.name())
		copy(all[position+i+1:], all[position:unmoved])
		all[position+i] = d
		unmoved = position
	}
	return all
}
