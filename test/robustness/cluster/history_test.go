package cluster

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

type verb string

const (
	put     verb = "put"     // a message was acknowledged
	offered verb = "offered" // it was not, and may or may not be stored
	got     verb = "got"     // it was received or read
	drained verb = "drained" // nothing more will arrive
)

// An event concerns one message. Messages are numbered from 1.
type event struct {
	verb   verb
	number int
}

var epoch = time.Now()

func now() int64 { return int64(time.Since(epoch)) }

// A history is what the clients of one topic saw.
type history struct {
	mu  sync.Mutex // guards ops
	ops []porcupine.Operation

	recovered int64 // when cluster recover was run; 0: never
}

func (h *history) add(began int64, v verb, number int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, porcupine.Operation{Input: event{v, number}, Call: began, Return: now()})
}

// settled returns the history without doubts, and the stored messages in order. An
// offered message counts as put, at any later time, if somebody got it.
func (h *history) settled() (ops []porcupine.Operation, stored []int) {
	seen := map[event]bool{}
	for _, op := range h.ops {
		seen[op.Input.(event)] = true
	}
	for _, op := range h.ops {
		e := op.Input.(event)
		if e.verb == offered {
			if !seen[event{got, e.number}] {
				continue
			}
			op.Input, op.Return = event{put, e.number}, math.MaxInt64
		}
		ops = append(ops, op)
		if e.verb == put || e.verb == offered {
			stored = append(stored, e.number)
		}
	}
	slices.Sort(stored)
	return ops, stored
}

// spansRecovery reports whether a message was sent before the recovery, and acknowledged after it. A survivor cannot
// tell that it has lost nothing, so it forgets the publishers' packet identifiers, and stores such a message again.
func (h *history) spansRecovery(number int) bool {
	return slices.ContainsFunc(h.ops, func(op porcupine.Operation) bool {
		return op.Input == event{put, number} && op.Call < h.recovered && h.recovered < op.Return
	})
}

// checkQueue checks that every stored message arrived, in order. QoS 1 may repeat any, and a recovery repeats one once.
func (h *history) checkQueue(qos byte) error {
	type queue struct {
		in, out  int
		repeated int // the number of the last message that was repeated
	}
	ops, stored := h.settled()
	return check(ops, queue{repeated: -1}, func(q queue, e event) (bool, queue) {
		switch place, known := slices.BinarySearch(stored, e.number); {
		case e.verb == drained:
			return q.in == q.out, q
		case e.verb == put:
			return place == q.in, queue{q.in + 1, q.out, q.repeated}
		case place < q.out && qos == 1:
			return known, q
		case place < q.out:
			return known && h.spansRecovery(e.number) && e.number > q.repeated, queue{q.in, q.out, e.number}
		default:
			return known && place == q.out && place < q.in, queue{q.in, q.out + 1, q.repeated}
		}
	})
}

// checkRegister checks that every read returned the latest message.
func (h *history) checkRegister() error {
	ops, _ := h.settled()
	return check(ops, 0, func(latest int, e event) (bool, int) { return e.verb == put || e.number == latest, e.number })
}

func check[State comparable](ops []porcupine.Operation, first State, step func(State, event) (bool, State)) error {
	result, info := porcupine.CheckOperationsVerbose(porcupine.Model{
		Init: func() any { return first },
		Step: func(s, in, _ any) (bool, any) { return step(s.(State), in.(event)) },
	}, ops, 10*timeout)
	if result == porcupine.Ok {
		return nil
	}
	good, text := 0, ""
	for _, part := range info.PartialLinearizations()[0] {
		good = max(good, len(part))
	}
	clock := func(at int64) string { return epoch.Add(time.Duration(at)).Format("15:04:05.000") }
	for _, op := range ops[max(good-16, 0):min(good+8, len(ops))] {
		text += fmt.Sprintln(clock(op.Call), "to", clock(op.Return), op.Input)
	}
	return fmt.Errorf("%s history, near:\n%s", result, text)
}

func TestChecker(t *testing.T) {
	for _, c := range []struct {
		name, events         string
		qos1, qos2, register bool
	}{
		{"correct", "p1 g1 p2 g2", true, true, true},
		{"lost", "p1 p2 g2", false, false, true},
		{"last one lost", "p1 g1 p2", false, false, true},
		{"doubled", "p1 g1 g1", true, false, true},
		{"reordered", "p1 p2 g2 g1", false, false, false},
		{"stale", "p1 p2 g1 g2", true, true, false},
		{"vanished", "p1 g0", false, false, false},
		{"invented", "p1 g1 g2", false, false, false},
		{"unacknowledged", "o1 p2 g2 o3 g3", true, true, true},
		{"rolled back", "p1 g1 o2 g2 g1", true, false, false},
	} {
		var h history
		add := func(v verb, number int) {
			at := int64(2 * len(h.ops))
			h.ops = append(h.ops, porcupine.Operation{Input: event{v, number}, Call: at, Return: at + 1})
		}
		for e := range strings.FieldsSeq(c.events) {
			add(map[byte]verb{'p': put, 'o': offered, 'g': got}[e[0]], int(e[1]-'0'))
		}
		register := h.checkRegister() == nil
		add(drained, 0)
		if qos1, qos2 := h.checkQueue(1) == nil, h.checkQueue(2) == nil; qos1 != c.qos1 || qos2 != c.qos2 || register != c.register {
			t.Errorf("%s: accepted for QoS 1 %v, for QoS 2 %v, as a register %v", c.name, qos1, qos2, register)
		}
	}
}

func TestCheckerAllowsRepeatOnlyAcrossRecovery(t *testing.T) {
	for recovered, want := range map[int64]bool{5: false, 15: true, 25: false} {
		h := history{recovered: recovered, ops: []porcupine.Operation{
			{Input: event{put, 1}, Call: 10, Return: 20},
			{Input: event{got, 1}, Call: 30, Return: 31},
			{Input: event{got, 1}, Call: 32, Return: 33},
		}}
		if accepted := h.checkQueue(2) == nil; accepted != want {
			t.Errorf("with a recovery at %d, accepted is %v", recovered, accepted)
		}
		h.ops = append(h.ops, porcupine.Operation{Input: event{got, 1}, Call: 34, Return: 35})
		if h.checkQueue(2) == nil {
			t.Errorf("with a recovery at %d, a third copy is accepted", recovered)
		}
	}
}
