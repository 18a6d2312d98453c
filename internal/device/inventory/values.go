package inventory

import (
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"strings"
)

// A Value is a reading: a number, or else a text.
type Value struct {
	Number float64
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
	numbers map[uint64]float64 // those of all that are indexed
	texts   map[uint64]string
}

type hashedNumber struct {
	hash   uint64
	number float64
}

func newValues(devices int) *values {
	return &values{seed: maphash.MakeSeed(), all: make([]hashedNumber, 0, devices), texts: map[uint64]string{}}
}

func (v *values) add(device string, value Value) {
	hash := maphash.String(v.seed, device)
	if value.IsText {
		v.texts[hash] = strings.Clone(prefix(value.Text, maxFirmware))
		return
	}
	v.all = append(v.all, hashedNumber{hash, value.Number})
}

// indexAll indexes every number for fill.
func (v *values) indexAll() {
	v.numbers = make(map[uint64]float64, len(v.all))
	for _, n := range v.all {
		v.numbers[n.hash] = n.number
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
	v.numbers = map[uint64]float64{}
	for _, n := range v.all {
		if sign*n.number <= sample[samples/share] {
			v.numbers[n.hash] = n.number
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
	if number, found := v.numbers[hash]; found {
		k.rank, k.number = rankNumber, number
		return
	}
	if text, found := v.texts[hash]; found {
		k.rank, k.text = rankText, text
		return
	}
	k.rank = rankMissing
}

// value returns the reading in a key, or nil.
func (k key) value() *Value {
	if k.rank == rankMissing {
		return nil
	}
	return &Value{Number: k.number, Text: k.text, IsText: k.rank == rankText}
}
