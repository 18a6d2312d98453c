//go:build linux

package scenario

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// A plan is drawn before any node runs, so a seed keeps it when KeepMQ's code changes.
type plan struct {
	primaries, standbys, brokers int
	groups, partitions           int
	faults, operations           []string
	faultSpacing                 time.Duration // the longest time from the start of one to the next
}

var faultKinds = map[string]func(*run, *node){
	"power-cut":         (*run).powerCut,
	"power-cut-at-sync": (*run).powerCutAtSync,
	"blackout":          (*run).blackout,
	"two-down":          (*run).loseTwo,
	"crash":             (*run).crash,
	"restart":           (*run).restart,
	"freeze":            (*run).freeze,
	"one-way-cut":       (*run).oneWayCut,
	"split":             (*run).split,
	"reset":             (*run).resetLinks,
	"clock-skew":        (*run).skewClock,
	"full-disk":         (*run).fillDisk,
	"slow-disk":         (*run).slowDisk,
}

var operationKinds = map[string]struct {
	do           func(*run)
	needsStandby bool
}{
	"join":                  {(*run).join, false},
	"remove":                {(*run).removeAny, false},
	"partitions":            {(*run).addPartitions, false},
	"balance":               {(*run).balance, false},
	"node-snapshot":         {(*run).nodeFromSnapshot, false},
	"switch":                {(*run).switchRegions, true},
	"disaster":              {(*run).disaster, true},
	"interrupted-promotion": {(*run).interruptedPromotion, true},
	"primary-snapshot":      {(*run).primaryFromSnapshot, true},
}

// drawPlan chooses only some kinds of faults and operations. A run then has more of each, and so goes deeper.
func drawPlan() plan {
	p := plan{
		primaries:    pick(1, 3, 3, 3, 4, 5),
		standbys:     pick(0, 0, 1, 3, 3),
		brokers:      rand.N(3),
		groups:       pick(2, 2, 3),
		partitions:   pick(2, 3, 4),
		faults:       someOf(slices.Sorted(maps.Keys(faultKinds))...),
		faultSpacing: pick(3*time.Second, 6*time.Second, 12*time.Second),
	}
	impossible := func(name string) bool { return operationKinds[name].needsStandby && p.standbys == 0 }
	p.operations = someOf(slices.DeleteFunc(slices.Sorted(maps.Keys(operationKinds)), impossible)...)
	return p
}

func (p plan) String() string {
	return fmt.Sprintf("%d nodes, %d in the standby, %d brokers, %d groups, %d partitions; faults %v up to %v apart; operations %v",
		p.primaries, p.standbys, p.brokers, p.groups, p.partitions, p.faults, p.faultSpacing, p.operations)
}

func pick[T any](among ...T) T { return among[rand.N(len(among))] }

func oneIn(n int) bool { return rand.N(n) == 0 }

// someOf keeps each element with a probability of one half, and at least one.
func someOf[T any](all ...T) []T {
	some := slices.DeleteFunc(slices.Clone(all), func(T) bool { return oneIn(2) })
	if len(some) == 0 {
		return []T{pick(all...)}
	}
	return some
}
