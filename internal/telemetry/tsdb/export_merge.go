package tsdb

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Section is the records of one kind in an Export.
type Section byte

// ExportSection returns one section of Export, for MergeExports.
func (s *LocalSnapshot) ExportSection(id auth.OrgID, section Section) Records {
	kind := byte(section)
	if kind == keyBlock {
		return s.ExportAfter(id, key(id, keyBlock-1))
	}
	return func(add func(key, value []byte) error) error {
		it, err := s.data.NewIter(&pebble.IterOptions{LowerBound: key(id, kind), UpperBound: key(id, kind+1)})
		if err != nil {
			return err
		}
		e := exporter{id: id, it: it, add: add}
		return errors.Join(e.others(nil), it.Close())
	}
}

// MergeExports returns the Export that one store would have in place of n partitions. Their numbers never
// collide (see ownNumber), so only the horizon and the positions have to be combined.
func MergeExports(id auth.OrgID, sealer Sealer, n int, section func(partition int, s Section) Records) Records {
	return func(add func(key, value []byte) error) error {
		for _, kind := range [...]byte{keyChannel, keyHorizon, keyJournal, keyPosition, keyBlock} {
			m := merger{id: id, partitions: n, sealer: sealer, add: add, progress: map[int][]Progress{}}
			for i := range n {
				records := section(i, Section(kind))
				if err := records(func(k, value []byte) error { return m.take(i, k, value) }); err != nil {
					return err
				}
			}
			if err := m.finish(); err != nil {
				return err
			}
		}
		return nil
	}
}

// A merger merges one section.
type merger struct {
	id         auth.OrgID
	partitions int
	sealer     Sealer
	add        func(key, value []byte) error

	// These are held back, to be combined.
	horizons []int64
	progress map[int][]Progress // by queue and partition
}

func (m *merger) take(partition int, k, value []byte) error {
	kind := kindOfKey(k)
	if kind != keyHorizon && kind != keyPosition {
		return m.add(k, value)
	}
	plain, err := m.sealer.Open(nil, value, k)
	if err != nil {
		return err
	}
	d := decoder{b: plain}
	if kind == keyHorizon {
		m.horizons = append(m.horizons, d.signed())
		return d.err
	}
	queue := queueOfKey(m.id, k)
	if queue == noQueue {
		return nil
	}
	if m.progress[queue] == nil {
		m.progress[queue] = make([]Progress, m.partitions)
	}
	m.progress[queue][partition], _ = d.positionRecord()
	return d.err
}

// finish adds the records that stand for those that were held back.
func (m *merger) finish() error {
	add := func(k, plain []byte) error { return m.add(k, m.sealer.Seal(nil, plain, k)) }
	if len(m.horizons) > 0 {
		return add(key(m.id, keyHorizon), binary.AppendVarint(nil, max(slices.Max(m.horizons), 0)))
	}
	for _, queue := range slices.Sorted(maps.Keys(m.progress)) {
		whole := MergeProgress(m.progress[queue])
		if err := add(positionKey(m.id, queue), positionRecord(whole, receipt{})); err != nil {
			return err
		}
	}
	return nil
}
