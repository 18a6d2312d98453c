package tsdb

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Position is a place in one of an organisation's queues of events. There is a queue for each partition of its messages.
type Position struct {
	Queue  int
	Offset uint64
}

// noQueue keeps the receipts of imports and copies apart from those of the queues, which may have other writers.
const noQueue = -1

// A queueRecord is the stored record for one queue.
type queueRecord struct {
	progress Progress
	receipt  receipt
}

// positionKey returns the key of a queueRecord. The key of queue 0 is the one that stored formats up to 16 use.
func positionKey(id auth.OrgID, queue int) []byte {
	if queue == 0 {
		return key(id, keyPosition)
	}
	return key(id, keyPosition, int64(queue))
}

// queueOfKey reverses positionKey.
func queueOfKey(id auth.OrgID, k []byte) int {
	if len(k) != len(positionKey(id, 1)) {
		return 0
	}
	return int(lastNumber(k))
}

// Progress says which events of a queue a store has.
type Progress struct {
	// Position is the offset up to which the store has all readings of its own sources.
	Position uint64

	// In a partition, these describe the batch that ended at Position. All partitions had their
	// readings up to Base, and Touched has a bit for each that got some of the batch.
	Base, Touched uint64

	// Ahead comes from a backup that was taken while a batch had reached only some partitions.
	Ahead []PartitionPosition
}

// A PartitionPosition is the offset up to which the readings of a partition's sources are stored.
type PartitionPosition struct {
	Partition Partition
	Position  uint64
}

// Covers reports whether a resent reading is stored already.
func (p Progress) Covers(r *Reading) bool {
	for _, ahead := range p.Ahead {
		if r.Resent <= ahead.Position && PartitionOf(r.Source, ahead.Partition.Of) == ahead.Partition.Index {
			return true
		}
	}
	return r.Resent <= p.Position
}

// after returns the progress once a batch is stored. A replayed batch may end earlier than the first attempt did.
func (p Progress) after(b Batch) Progress {
	if b.Progress == nil || !b.Reset && b.Progress.Position <= p.Position {
		return p
	}
	next := *b.Progress
	if !b.Reset {
		next.addAhead(p.Ahead...)
	}
	return next
}

// addAhead adds the positions that p does not already cover.
func (p *Progress) addAhead(all ...PartitionPosition) {
	for _, ahead := range all {
		if ahead.Position > p.Position && !slices.Contains(p.Ahead, ahead) {
			p.Ahead = append(p.Ahead, ahead)
		}
	}
}

// MergeProgress returns the progress of a whole history from those of its partitions, which may be one batch apart.
// A batch counts if every partition that it touched has come that far. So idle partitions need no commit.
func MergeProgress(parts []Progress) Progress {
	var whole Progress
	for _, p := range parts {
		complete := p.Position
		for i, other := range parts {
			if p.Touched&(1<<i) != 0 && other.Position < p.Position {
				complete = p.Base
			}
		}
		whole.Position = max(whole.Position, complete)
	}
	for i, p := range parts {
		whole.addAhead(PartitionPosition{Partition{i, len(parts)}, p.Position})
		whole.addAhead(p.Ahead...)
	}
	return whole
}

// A receipt is the answer to a queue's last batch, for a caller who did not get it.
type receipt struct {
	token uint64
	runs  string // the outcomes, run-length encoded
}

func newReceipt(token uint64, outcomes []Outcome) receipt {
	if token == 0 {
		return receipt{}
	}
	var runs []byte
	for len(outcomes) > 0 {
		n := 1
		for n < len(outcomes) && outcomes[n] == outcomes[0] {
			n++
		}
		runs = binary.AppendUvarint(runs, uint64(outcomes[0]))
		runs = binary.AppendUvarint(runs, uint64(n))
		outcomes = outcomes[n:]
	}
	return receipt{token, string(runs)}
}

func (r receipt) isFor(token uint64) bool { return token != 0 && r.token == token }

func (r receipt) outcomes() (all []Outcome) {
	d := decoder{b: []byte(r.runs)}
	for len(d.b) > 0 {
		outcome := Outcome(d.number())
		for range d.number() {
			all = append(all, outcome)
		}
	}
	return all
}

// writePosition stores a progress and a receipt, unless they are stored. The edit must be eager.
func (e *edit) writePosition(queue int, p Progress, r receipt) {
	stored := e.o.queues[queue]
	record := positionRecord(p, r)
	if !bytes.Equal(record, positionRecord(stored.progress, stored.receipt)) {
		e.o.queues[queue] = queueRecord{p, r}
		e.set(positionKey(e.o.id, queue), record)
	}
}

// positionRecord encodes a queueRecord. It begins with the position, which is all that a single store has and stored format 16 reads.
func positionRecord(p Progress, r receipt) []byte {
	b := binary.AppendUvarint(nil, p.Position)
	if p.Touched == 0 && len(p.Ahead) == 0 && r.token == 0 {
		return b
	}
	for _, n := range [...]uint64{p.Base, p.Touched, r.token} {
		b = binary.AppendUvarint(b, n)
	}
	b = appendText(b, r.runs)
	for _, ahead := range p.Ahead {
		for _, n := range [...]uint64{uint64(ahead.Partition.Index), uint64(ahead.Partition.Of), ahead.Position} {
			b = binary.AppendUvarint(b, n)
		}
	}
	return b
}

func (d *decoder) positionRecord() (Progress, receipt) {
	p := Progress{Position: d.number()}
	if len(d.b) == 0 {
		return p, receipt{}
	}
	p.Base = d.number()
	p.Touched = d.number()
	r := receipt{d.number(), d.text()}
	for len(d.b) > 0 {
		partition := Partition{int(d.number()), max(int(d.number()), 1)}
		p.Ahead = append(p.Ahead, PartitionPosition{partition, d.number()})
	}
	return p, r
}
