package embedded

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// StoredPartitions returns the engine.PartitionID of all that have queues or retained messages in db.
func StoredPartitions(db *pebble.DB) ([]engine.PartitionID, error) {
	it, err := db.NewIter(nil)
	if err != nil {
		return nil, err
	}
	var all []engine.PartitionID
	for _, kind := range []byte{keyCursor, keyRetained, keyTotals} {
		prefix := kindKey(nil, kind)
		it.SetBounds(prefix, prefixEnd(prefix))
		for ok := it.First(); ok; {
			id := engine.PartitionID(orgOfKey(it.Key()))
			if id == "" {
				return nil, errors.Join(errRecord, it.Close())
			}
			all = append(all, id)
			ok = it.SeekGE(prefixEnd(orgKey(nil, kind, id)))
		}
		if it.Error() != nil {
			return nil, it.Close() // which returns that error
		}
	}
	slices.Sort(all)
	return slices.Compact(all), it.Close()
}

// ReadStored is Snapshot.Check for a store on which no engine runs, so nothing expires meanwhile. It
// passes each message to visit, with the session whose queue has it, or with nil if it is retained.
func ReadStored(ctx context.Context, db *pebble.DB, id engine.PartitionID, sealer Sealer, visit func(*engine.SessionID, *engine.Message) error) error {
	e := &Engine{sealer: func(context.Context, auth.OrgID) (Sealer, error) { return sealer, nil }}
	s := &Snapshot{e: e, data: db.NewSnapshot()}
	defer s.data.Close()
	var last *session
	_, _, err := s.check(ctx, id, func(of *session, m *engine.Message) error {
		if of == nil {
			return visit(nil, m)
		}
		if of != last {
			if err := of.readID(s.data); err != nil {
				return fmt.Errorf("read the session of a queue: %w", err)
			}
			last = of
		}
		return visit(&of.id, m)
	})
	return err
}

// readID sets the id of a session of which only the number is known.
func (s *session) readID(from pebble.Reader) error {
	value, closer, err := from.Get(numberKey(nil, keySession, s.o.id, s.number))
	if err != nil {
		return err
	}
	defer closer.Close()
	record, err := parseSession(value)
	s.id = record.id
	return err
}
