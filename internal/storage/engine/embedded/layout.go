package embedded

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func parseLayout(b []byte) (engine.Layout, error) {
	r := reader{b: b}
	r.version()
	layout := engine.Layout{Version: r.uvarint(), Count: r.partitions(), Paused: r.byte() != 0, Key: r.text()}
	if len(r.b) > 0 {
		layout.Homes, layout.HomesVersion = r.partitions(), r.uvarint()
	}
	if len(r.b) > 0 {
		layout.Next = r.partitions()
	}
	return layout, r.end()
}

func (l *loop) loadLayout(k parsedKey, v []byte) error {
	o, err := l.e.org(k.org)
	if err != nil {
		return err
	}
	layout, err := parseLayout(v)
	if err == nil {
		o.layout.Store(&layout)
	}
	return err
}

// storeLayout puts a layout into effect and writes it. The zero layout has no record.
func (l *loop) storeLayout(o *org, layout engine.Layout) {
	o.layout.Store(&layout)
	key := numberKey(nil, keyLayout, o.id, 0)
	if layout.Version == 0 {
		l.building.delete(key)
		return
	}
	value := binary.AppendUvarint([]byte{recordVersion}, layout.Version)
	value = append(value, byte(layout.Count), flag(layout.Paused, 1))
	value = appendText(value, layout.Key)
	if layout.Homes > 0 { // otherwise release 2164bd56 can read the record
		value = append(value, byte(layout.Homes))
		value = binary.AppendUvarint(value, layout.HomesVersion)
	}
	if layout.Next > 0 {
		value = append(value, byte(layout.Next))
	}
	l.building.set(key, value)
}

// PartitionOfRecord returns the engine.PartitionID in the key of an exported record.
func PartitionOfRecord(key []byte) engine.PartitionID { return engine.PartitionID(orgOfKey(key)) }

// LayoutOfExport returns the layout in a partition's records. It reads only the first of them.
func LayoutOfExport(records engine.Records) (layout engine.Layout, _ error) {
	err := records(func(key, value []byte) (err error) {
		if bytes.HasPrefix(key, kindKey(nil, keyLayout)) {
			layout, err = parseLayout(value)
		}
		if err != nil {
			return err
		}
		return errStopped
	})
	if errors.Is(err, errStopped) {
		err = nil
	}
	return layout, err
}

// Layout implements engine.Partitions.
func (e *Engine) Layout(_ context.Context, id engine.PartitionID) (engine.Layout, error) {
	o, ok := e.orgs.Load(id)
	if !ok {
		return engine.Layout{}, nil
	}
	return *o.(*org).layout.Load(), nil
}

// refuseTopic returns an error unless the partition takes messages with that topic now.
func (o *org) refuseTopic(name topic.Name) error {
	layout := o.layout.Load()
	if layout.Paused || layout.Of(name.String()) != o.partition {
		return engine.LayoutError()
	}
	return nil
}

// publishOwn is org.publish for a session, whose node may not know yet that the topic has moved to another partition.
// The node then publishes the message there. That keeps the order, because all later messages on the topic are refused too.
func (h *handle) publishOwn(ctx context.Context, m *engine.Message, packetID uint16, done func(error)) {
	o := h.s.o
	if o.layout.Load().Homes > 0 {
		o.publishing.RLock()
		defer o.publishing.RUnlock()
	}
	layout := o.layout.Load()
	if layout.Grown() && layout.Of(m.Topic.String()) != o.partition && !isStored(m) {
		// The layout must be durable first, or the next leader could accept a later message.
		o.e.loop.barrier(func(err error) {
			if err != nil {
				tell(done, err)
				return
			}
			tell(done, engine.LayoutError())
		})
		return
	}
	o.publish(ctx, h, h.match(m.Topic), m, packetID, done)
}

// awaitPublishers returns when the loop has every message of an earlier layout: those that publishOwn
// has accepted, and those that consumers requeue within gateTime.
func (o *org) awaitPublishers(ctx context.Context) {
	for s := range o.gates.Range {
		s.(*session).awaitGate(ctx)
	}
	o.publishing.Lock()
	defer o.publishing.Unlock()
}

// announce stores a layout that has a Next. A partition without topics may have any layout left by an abandoned attempt.
func (l *loop) announce(o *org, next engine.Layout) error {
	now := o.layout.Load()
	added := o.partition >= next.Count && o.partition >= now.Count
	if err := now.Check(next.Version); err != nil && !added {
		return err
	}
	if err := l.e.Health(); err != nil {
		return err
	}
	l.storeLayout(o, next)
	return nil
}

// SetLayout implements engine.Partitions.
func (e *Engine) SetLayout(ctx context.Context, id engine.PartitionID, next engine.Layout) (engine.Layout, error) {
	e.checkSpace()
	changed := false
	// Options.Pausing must be told of a change even if the caller's context ends.
	err := e.inOrg(context.WithoutCancel(ctx), id, func(l *loop, o *org) error {
		now := *o.layout.Load()
		switch {
		case o.importing.Load():
			return errImporting()
		case next.Next > 0:
			return l.announce(o, next)
		case next.Version == now.Version:
			changed = now.Paused && !next.Paused
			if changed {
				l.storeLayout(o, next)
				l.endPause(o)
			}
			return nil
		case next.Version < now.Version, !next.Paused, o.partition == 0 && (now.Paused || next.Count < now.Count):
			return engine.LayoutError()
		case o.partition == 0 && e.Health() != nil: // a pause must not begin that cannot end
			return e.Health()
		}
		changed = true
		l.storeLayout(o, next)
		l.beginPause(o)
		return nil
	})
	if err != nil {
		return engine.Layout{}, err
	}
	if changed && e.pausing != nil {
		e.pausing(id, next.Paused)
	}
	return e.Layout(ctx, id)
}

// beginPause stops expiry. If homes move, it disconnects the partition's clients, as a server does that stops.
func (l *loop) beginPause(o *org) {
	why := fmt.Errorf("%w: %w", engine.LayoutError(), engine.ErrLost)
	for _, s := range o.sessions {
		l.deadlines.remove(s)
		queuedConsumer := s.role() == engine.Independent && s.persistent // it learns its marks from its next claim
		if o.layout.Load().Grown() && !queuedConsumer {
			continue
		}
		if h := s.holder.Load(); h != nil {
			h.sink.Lost(why)
			requeues := o.unsaved[s.number] != 0
			l.let(h, engine.Close{Expiry: s.expiry, KeepWill: true, Cut: true, Requeues: requeues})
		}
	}
}

// endPause counts the sessions and subscriptions under the new layout, and lets them expire again.
func (l *loop) endPause(o *org) {
	o.countSessions()
	for _, s := range o.sessions {
		if s.holder.Load() == nil {
			l.expire(s)
		} else if s.backfill != nil {
			l.touch(s) // its retained messages go on
		}
	}
}
