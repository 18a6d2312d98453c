package engine

import (
	"context"
	"iter"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// Managed is an Engine with everything that a server needs to operate it. Closing it
// is left to whoever opened it.
type Managed interface {
	Engine
	Administration[auth.OrgID]
}

// Administration has the methods of an Engine or a Store that a server needs and a broker does not.
type Administration[ID Scope] interface {
	Keeper
	QueuesOf[ID]
	InspectorOf[ID]
	RetainedLister[ID]
	BackupsOf[ID]
	Upkeep
}

// A Store keeps independent partitions, in this process or in others. Package partition builds a Managed on top of it.
// Neither implements the other, so no caller can mistake partition 0 for the whole organisation.
type Store interface {
	Router
	Administration[PartitionID]
	Partitions

	// Retained is Engine.Retained for one partition.
	Retained(ctx context.Context, id PartitionID, f topic.Filter) iter.Seq2[*Message, error]
	// DropIn is Engine.Drop for one partition of the owner's organisation.
	DropIn(ctx context.Context, partition int, owner auth.Principal) error
	// StatsIn is Engine.Stats for one partition of the organisation. Without an organisation, it counts all in the Store.
	StatsIn(ctx context.Context, partition int, who auth.Principal) (Stats, error)
}

// A Scope is the extent of a call: a whole organisation in an Engine, and one partition in a Store.
type Scope interface{ auth.OrgID | PartitionID }

// The interfaces for whole organisations.
type (
	Queues    = QueuesOf[auth.OrgID]
	Inspector = InspectorOf[auth.OrgID]
	Backups   = BackupsOf[auth.OrgID]
	Snapshot  = SnapshotOf[auth.OrgID]
)

// A StoreSnapshot is the snapshot of a Store.
type StoreSnapshot = SnapshotOf[PartitionID]

// A Keeper saves messages with QoS 0 for the parts of the server; see Claim.KeepQoS0.
type Keeper interface {
	// Requeue appends messages that were delivered to a session with KeepQoS0 to its queue, whoever holds
	// it now. They keep their time of arrival. It returns when they are durable; after an error, some may be.
	Requeue(ctx context.Context, id SessionID, messages []Message) error

	// MarkUnsaved records, for the next Claim of a session with KeepQoS0, that messages which were
	// delivered since that time may exist only in memory. The zero time says that none does.
	MarkUnsaved(ctx context.Context, id SessionID, since time.Time) error
}

// Records passes stored records to add, which must not keep the slices.
type Records = func(add func(key, value []byte) error) error

// BackupsOf copies organisations out of and into an engine.
type BackupsOf[ID Scope] interface {
	// Snapshot takes a snapshot, and hands out no later message until resume is called.
	// Meanwhile the caller takes snapshots of the stores that keep a position in a queue,
	// so that none of them is ahead. resume reports whether it was called in time.
	Snapshot() (s SnapshotOf[ID], resume func() bool, err error)

	// Import replaces an organisation's data with the records of an Export. It disconnects
	// the organisation's clients, and refuses them until it returns. Once they are disconnected,
	// it calls the function before; if that fails, nothing is replaced.
	Import(ctx context.Context, org ID, records Records, before func() error) error
}

// A SnapshotOf is everything that an engine keeps at one moment.
type SnapshotOf[ID Scope] interface {
	// Export returns the records of an organisation, for Import.
	Export(ctx context.Context, org ID) Records
	// Outline returns the small records of Export: sessions with their subscriptions, cursors
	// and wills, and the totals. It reads no message.
	Outline(ctx context.Context, org ID) Records
	// Check decrypts and counts the queued and retained messages of an organisation.
	Check(ctx context.Context, org ID) (queued, retained int64, err error)
	// Close frees the snapshot.
	Close() error
}

// Upkeep is the monitoring and housekeeping of an engine.
type Upkeep interface {
	// Health returns nil, or why the engine cannot keep messages now.
	Health() error
	// Synced counts how long commits took.
	Synced() Tally
	// Pack compacts the memory used in this process. Call it when the server is quiet.
	Pack()
}
