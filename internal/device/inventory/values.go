package inventory

import (
	"hash/maphash"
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

// values has the latest reading of one channel by a hash of the device's name, which takes a fraction
// of the time and memory that the names would.
type values struct {
	seed    maphash.Seed
	numbers map[uint64]float64
	texts   map[uint64]string
}

func newValues(devices int) *values {
	return &values{seed: maphash.MakeSeed(), numbers: make(map[uint64]float64, devices), texts: map[uint64]string{}}
}

func (v *values) add(device string, value Value) {
	hash := maphash.String(v.seed, device)
	if value.IsText {
		v.texts[hash] = strings.Clone(prefix(value.Text, maxFirmware))
		return
	}
	v.numbers[hash] = value.Number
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
