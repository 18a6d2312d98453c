package engine

import (
	"context"
	"iter"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Role is the function of a session's part in relation to its other parts. The values are stored.
type Role byte

// The roles. A session in an organisation without partitions is a Home.
const (
	Home        Role = iota // decides takeover, expiry and the will, and lists the members
	Member                  // lives as long as its home
	Independent             // of one of the server's consumers, which claims each part by itself
)

// A Part says what a Claim in a partition is for.
type Part struct {
	Version uint64 // of the Layout
	Role    Role
	// Term orders the claims of a session, and Born is the Term of its first. If Term is 0, the engine chooses both.
	Born, Term uint64
	// Listed makes the Claim fail with ErrEnded unless the part exists. Creating the part would hide that the session has ended.
	Listed bool `cbor:",omitempty"`
	// HomesVersion is that of the Layout. A node of an earlier release, which would choose another home, omits it and is refused.
	HomesVersion uint64 `cbor:",omitempty"`
}

// A Mark says that a queue's entries up to an offset were written under an earlier Layout.
type Mark struct {
	Version uint64
	Count   int
	Last    Offset
}

// PartState is an engine's state for a part of a session.
type PartState struct {
	Part
	Members PartitionSet // of a Home
	Marks   []Mark       // oldest first
	Waits   bool         // an Independent part has yet to see that the others have no older entries
	Resends int64        // at least so many entries, the first ones, may have been sent
	Queued  int64

	// Discarded are the members of an earlier session that the Claim has ended, and DiscardedBorn identifies that session.
	Discarded     PartitionSet
	DiscardedBorn uint64
}

// A PartChange changes one part of a persistent session.
type PartChange struct {
	ID SessionID

	// Preparing changes no part, and only counts in Load.Preparing.
	Preparing bool `cbor:",omitempty"`

	// End ends the part, if there is one with that Born.
	End  bool
	Born uint64
	// Expired says that the part ends because its session has expired.
	Expired bool `cbor:",omitempty"`

	// The other changes need the Term of the part's latest Claim.
	Term        uint64
	Add, Remove PartitionSet // of PartState.Members
	StopWaiting bool
	// SubscribedFor, unless it is 0, is the only change. It is a Layout.Next for which the session has its subscriptions in all
	// partitions that will need them, so that Transfers can leave the part out. It is not stored, and the next Claim cancels it.
	SubscribedFor int `cbor:",omitempty"`
}

// A Transfer is a stored record on its way to another partition. Only engines read any field other than To.
type Transfer struct {
	To            int
	Key, Value    []byte         // a session has no Key
	Subscriptions []Subscription `cbor:",omitempty"`
}

// Usage holds the amounts that count against an organisation's limits.
type Usage struct {
	Sessions, Subscriptions int64
	Queued, QueuedBytes     int64
	Retained, RetainedBytes int64

	// Yielding is the part of Queued that is in queues which can be trimmed. Longest is an upper bound on the length of those queues.
	Yielding, YieldingBytes int64 `cbor:",omitempty"`
	Longest, LongestBytes   int64 `cbor:",omitempty"`
}

// Add adds other to u.
func (u *Usage) Add(other Usage) {
	u.Sessions += other.Sessions
	u.Subscriptions += other.Subscriptions
	u.Queued += other.Queued
	u.QueuedBytes += other.QueuedBytes
	u.Retained += other.Retained
	u.RetainedBytes += other.RetainedBytes
	u.Yielding += other.Yielding
	u.YieldingBytes += other.YieldingBytes
	u.Longest = max(u.Longest, other.Longest)
	u.LongestBytes = max(u.LongestBytes, other.LongestBytes)
}

// A Load describes one partition of an organisation that has several.
type Load struct {
	Org       auth.OrgID
	Partition int
	Layout    Layout
	Usage     Usage
	Endings   int64 // sessions that have ended here, and whose other parts do not know yet
	Traffic   Traffic
	// Preparing rises while nodes report that they are still subscribing in the partitions of Layout.Next.
	Preparing uint64 `cbor:",omitempty"`

	// Only in a cluster. Connections are by auth.Principal.LimitGroup; one partition reports those of all in its group.
	Connections map[string]int64 `cbor:",omitempty"`
	WillBytes   int64            `cbor:",omitempty"`
	Owners      []OwnerLoad      `cbor:",omitempty"` // those with several of the Connections
}

// An OwnerLoad is the number of an owner's connections in one group.
type OwnerLoad struct {
	Owner       auth.Principal
	Connections int64
}

// Traffic is what was published to a partition in the last few seconds.
type Traffic struct {
	Messages, Bytes float64 // a second
	TopKey          string  // the most frequent in a sample; "": topics without a key
	TopShare        float64 // of the sample, from 0 to 1
}

// Partitions has the methods of a Store that package partition needs to change a layout.
type Partitions interface {
	// Layout returns the Layout as one partition has stored it.
	Layout(ctx context.Context, id PartitionID) (Layout, error)
	// SetLayout announces Layout.Next, pauses a partition for a newer Layout, or ends that pause. A pause ends
	// the partition's connections; if the Layout is Grown, only those of persistent Independent parts.
	// It returns the Layout that the partition has then: a pause that has ended does not begin again.
	SetLayout(ctx context.Context, id PartitionID, l Layout) (Layout, error)
	// Transfers yields the records of a paused partition that other partitions need under its new Layout.
	Transfers(ctx context.Context, id PartitionID, version uint64) iter.Seq2[*Transfer, error]
	// Accept stores transfers in a paused partition. It may be repeated.
	Accept(ctx context.Context, id PartitionID, version uint64, transfers []Transfer) error
	// Prune deletes from a paused partition the records that belong to other partitions.
	Prune(ctx context.Context, id PartitionID, version uint64) error
	// ChangePart returns when the change is durable.
	ChangePart(ctx context.Context, c PartChange) error
	// PartState describes a part of a session. The error is errs.NotFound if there is none.
	PartState(ctx context.Context, id SessionID) (PartState, error)
	// Loads describes all partitions. With an error, it may still return some.
	Loads(ctx context.Context) ([]Load, error)
}
