package inventory

import (
	"hash/maphash"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/unit"
)

// A Value is a reading: a number, or else a text.
type Value struct {
	Number float64
	Unit   string // of the number; empty if it is not known
	Text   string
	IsText bool
}

// The ranks of keys. In either direction, numbers come before texts, and devices without a reading last.
const (
	rankNumber = iota
	rankText
	rankMissing
)

// values holds the latest reading of one channel for each device. It is keyed by a hash of the device's name, which
// needs a fraction of the time and memory that the names would.
type values struct {
	seed    maphash.Seed
	all     []hashedNumber
	numbers map[uint64]int // the places in all of those that are indexed
	texts   map[uint64]string
	unitIDs map[string]int
	units   []string // by ID
}

type hashedNumber struct {
	hash   uint64
	number float64
	unit   int // an ID, so that the garbage collector need not scan the numbers
}

func newValues(devices int) *values {
	return &values{seed: maphash.MakeSeed(), all: make([]hashedNumber, 0, devices), texts: map[uint64]string{}, unitIDs: map[string]int{}}
}

func (v *values) add(device string, value Value) {
	hash := maphash.String(v.seed, device)
	if value.IsText {
		v.texts[hash] = strings.Clone(prefix(value.Text, maxFirmware))
		return
	}
	id, known := v.unitIDs[value.Unit]
	if !known {
		id = len(v.units)
		v.unitIDs[value.Unit], v.units = id, append(v.units, value.Unit)
	}
	v.all = append(v.all, hashedNumber{hash, value.Number, id})
}

// convert brings the numbers of each quantity to one unit, after the last add. That is the first of their units
// in alphabetical order, so that every page of a list has the same, in whichever order the readings come.
func (v *values) convert() {
	if len(v.units) < 2 {
		return
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(v.unitIDs)), func(name string) bool { return !unit.IsKnown(name) })
	conversions := make([]unit.Conversion, len(v.units))
	for id, own := range v.units {
		if i := slices.IndexFunc(names, func(name string) bool { return unit.Converts(own, name) }); i >= 0 {
			conversions[id], _ = unit.Between(own, names[i])
			v.units[id] = names[i]
		}
	}
	for i, n := range v.all {
		v.all[i].number = conversions[n.unit].Apply(n.number)
	}
}

// indexAll indexes every number for fill.
func (v *values) indexAll() {
	v.numbers = make(map[uint64]int, len(v.all))
	for i, n := range v.all {
		v.numbers[n.hash] = i
	}
}

// indexBest indexes for fill only the numbers up to a limit that about one in a hundred meets. A map of
// those stays in the processor's cache. It returns false if they are too few to fill a page.
func (v *values) indexBest(descending bool, pageSize int) bool {
	const share, samples = 100, 1000
	if len(v.all) < 2*share*pageSize {
		return false
	}
	sign := 1.0
	if descending {
		sign = -1
	}
	sample := make([]float64, samples)
	for i := range sample {
		sample[i] = sign * v.all[rand.IntN(len(v.all))].number //nolint:gosec // it affects only the speed
	}
	slices.Sort(sample)
	v.numbers = map[uint64]int{}
	for i, n := range v.all {
		if sign*n.number <= sample[samples/share] {
			v.numbers[n.hash] = i
		}
	}
	return len(v.numbers) >= pageSize
}

// endsWithNumber reports whether the page is full of numbers, so that no device beyond the limit of indexBest belongs on it.
func (c choice) endsWithNumber() bool {
	if c.next == "" {
		return false
	}
	last := c.values[c.names[len(c.names)-1]]
	return last != nil && !last.IsText
}

// fill gives a key the reading of a device.
func (v *values) fill(k *key, d *summary) {
	hash := maphash.String(v.seed, d.name().String())
	if i, found := v.numbers[hash]; found {
		k.rank, k.number = rankNumber, v.all[i].number
		return
	}
	if text, found := v.texts[hash]; found {
		k.rank, k.text = rankText, text
		return
	}
	k.rank = rankMissing
}

// of returns the reading of a device, or nil.
func (v *values) of(device string) *Value {
	hash := maphash.String(v.seed, device)
	if i, found := v.numbers[hash]; found {
		return &Value{Number: v.all[i].number, Unit: v.units[v.all[i].unit]}
	}
	if text, found := v.texts[hash]; found {
		return &Value{Text: text, IsText: true}
	}
	return nil
}
