package embedded

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// generations returns how often each organisation's data was replaced as a whole. It leaves
// out those that are being imported. The caller has the loop's turn.
func (e *Engine) generations() map[engine.PartitionID]int64 {
	all := map[engine.PartitionID]int64{}
	e.orgs.Range(func(_, value any) bool {
		o := value.(*org)
		if !o.importing.Load() {
			all[o.id] = o.drops.Load()
		}
		return true
	})
	return all
}

// ExportAfter returns the records of Export that follow one of its keys, or with nil all.
func (s *Snapshot) ExportAfter(ctx context.Context, id engine.PartitionID, after []byte) engine.Records {
	if after == nil {
		return s.Export(ctx, id)
	}
	return func(add func(key, value []byte) error) error {
		k, err := parseKey(after)
		if err != nil {
			return err
		}
		from := append(bytes.Clone(after), 0)
		if err := s.exportRange(ctx, from, prefixEnd(orgKey(nil, k.kind, id)), add); err != nil {
			return err
		}
		laterKinds := orgKinds[slices.Index(orgKinds[:], k.kind)+1:]
		return s.export(ctx, id, laterKinds)(add)
	}
}

// Version returns a value that changes with the records of Export that follow the key after,
// up to and including through. It reads no message, and returns nil if it cannot tell. Only
// versions from snapshots of the same Engine may be compared.
//
// It relies on three things. Whatever changes a queue changes its cursor in the same batch,
// and a cursor never returns to an earlier value. A shared message is never rewritten, and
// exists as long as its reference count. Only Import uses a number or an offset again.
func (s *Snapshot) Version(ctx context.Context, id engine.PartitionID, after, through []byte) ([]byte, error) {
	generation, known := s.generations[id]
	if !known || after == nil {
		return nil, nil
	}
	first, err := parseKey(after)
	if err != nil {
		return nil, err
	}
	last, err := parseKey(through)
	if err != nil {
		return nil, err
	}
	var kinds []byte // of the small records with the same numbers
	switch {
	case first.kind == keyQueue && last.kind == keyQueue:
		kinds = []byte{keyCursor, keyGarbage}
	case first.kind == keyMessage && last.kind == keyMessage:
		kinds = []byte{keyRefs}
	default:
		return nil, nil
	}
	sum := sha256.New()
	sum.Write(binary.AppendVarint(nil, generation))
	ended := false // the queue of an ended session has no cursor, and shrinks
	for _, kind := range kinds {
		from, to := numberKey(nil, kind, id, first.number), prefixEnd(numberKey(nil, kind, id, last.number))
		err := s.exportRange(ctx, from, to, func(key, value []byte) error {
			ended = ended || kind == keyGarbage
			sum.Write(key)
			sum.Write(binary.AppendUvarint(nil, uint64(len(value))))
			sum.Write(value)
			return nil
		})
		if err != nil || ended {
			return nil, err
		}
	}
	return sum.Sum(nil), nil
}
