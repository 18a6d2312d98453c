package tsdb

import (
	"encoding/binary"
	"errors"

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
// collide (see ownNumber), so only the horizon and the position have to be combined.
func MergeExports(id auth.OrgID, sealer Sealer, n int, section func(partition int, s Section) Records) Records {
	return func(add func(key, value []byte) error) error {
		for _, kind := range [...]byte{keyChannel, keyHorizon, keyJournal, keyPosition, keyBlock} {
			m := merger{sealer: sealer, add: add, progress: make([]Progress, n)}
			for i := range n {
				records := section(i, Section(kind))
				if err := records(func(k, value []byte) error { return m.take(i, k, value) }); err != nil {
					return err
				}
			}
			if m.combined == nil {
				continue
			}
			k := key(id, kind)
			if err := add(k, sealer.Seal(nil, m.combined, k)); err != nil {
				return err
			}
		}
		return nil
	}
}

// A merger merges one section.
type merger struct {
	sealer   Sealer
	add      func(key, value []byte) error
	horizon  int64
	progress []Progress // by partition
	combined []byte     // the record that stands for those that were held back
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
		m.horizon = max(m.horizon, d.signed())
		m.combined = binary.AppendVarint(nil, m.horizon)
		return d.err
	}
	m.progress[partition], _ = d.positionRecord()
	m.combined = positionRecord(MergeProgress(m.progress), receipt{})
	return d.err
}
