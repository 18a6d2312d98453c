// Package engine is the message seam: it keeps and routes messages.
//
// An Engine promises three things. A message never leaves its organisation.
// Publish reports success for QoS 1 and 2 only when the message survives a
// crash, wherever a persistent session or a retained topic needs it. A
// persistent session finds, whenever it comes back before it expires, its
// subscriptions, its queue in order and its QoS 2 state as they were
// acknowledged.
//
// It does not decide who may do what: its callers ask that first. It only spares
// sessions the messages that they could not be sent; see Recipient.
package engine

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// ErrLost is returned by every method of a Session that another Claim has taken
// over, that was dropped, or that was closed.
var ErrLost = errors.New("session is no longer held")

// ErrQueueFull is given to a publisher when a persistent session that must get
// the message has no room for it, as quota.ExceededBy tells. The message is then
// kept for nobody.
var ErrQueueFull = errors.New("the queue of a session is full")

// ErrTakenOver is what Lost says when another Claim has taken the session.
var ErrTakenOver = fmt.Errorf("taken over: %w", ErrLost)

// ErrDropped is what Lost says when Drop ended the session, and Publish when it came
// between.
var ErrDropped = fmt.Errorf("dropped: %w", ErrLost)

// ErrEnded is what Lost says when the session has ended because a message found
// no room in its queue; quota.ExceededBy tells which limit that was.
var ErrEnded = fmt.Errorf("ended with a full queue: %w", ErrLost)

// ErrDiskFull is given while too little room is left to keep anything more.
// What frees room goes on, and so does everything once there is room again.
var ErrDiskFull = errors.New("no room left to keep messages")

// ErrFailed is given when the engine can no longer keep anything: what it wrote
// last may or may not be there. Nothing of it was acknowledged. Only opening
// the engine again ends that; until then messages that need not be kept go on.
var ErrFailed = errors.New("the message store has failed")

// ErrClosed is given when the engine is being closed.
var ErrClosed = errors.New("the engine is closed")

// A SessionID names a session. The owner comes from authentication, so two
// owners never share a session, whatever client identifiers they choose.
type SessionID struct {
	Owner  auth.Principal
	Client string

	// Partition is set by package partition for the engines below it.
	Partition uint8 `cbor:",omitempty" json:"-"`
}

// A Message is an application message inside an organisation.
type Message struct {
	Org        auth.OrgID
	Topic      topic.Name
	Payload    []byte
	Properties mqtt.Carried // forwarded unaltered, in their encoded form
	QoS        byte
	Retain     bool
	Partition  uint8 `cbor:",omitempty"` // as in SessionID, for a sender without a session
	From       auth.Principal
	Expires    time.Time // zero: never
	// NeverRefused is for a message that its sender cannot repeat, such as a will. A full queue that would
	// refuse it takes it up to twice its limit. Beyond that it is dropped for that session, and counted.
	NeverRefused bool `cbor:",omitempty"`
	// Paced says that its publisher is not held up by the acknowledgement. The commit may then wait
	// for PacedDelay, to share a sync with others. No connected client gets the message later for that.
	Paced bool `cbor:",omitempty"`
	// Replayed says that a bridge has only sent the topic's retained message again. It is no new reading.
	Replayed bool `cbor:",omitempty"`
	// Received is when the engine took the message, in Unix milliseconds. It is set only
	// on retained and queued messages and those for a part of the server, which may be read much later.
	// A message that an earlier release has queued may lack it.
	Received int64
	// Sequence is set with Received. A delivered message was published before a queued one
	// if its Sequence is less, and otherwise after it.
	Sequence uint64
	// Origin is set by the leader of a cluster's group, and does not leave its process.
	Origin *Origin `cbor:"-"`
}

// PacedDelay is the longest wait of a Message that is Paced. With a late timer, it stays below the 100 ms that the manual states.
const PacedDelay = 95 * time.Millisecond

// QueuedSize returns what the message counts against the bytes of a queue.
func (m *Message) QueuedSize() int64 {
	return int64(len(m.Payload) + len(m.Topic.String()) + len(m.Properties) + 64)
}

// A Subscription is one topic filter of a session. Filter and Group together
// name it: subscribing again replaces it.
type Subscription struct {
	Filter            topic.Filter
	Group             string // shared subscription; "" if not shared. See Recipient.OrgGroups
	QoS               byte
	NoLocal           bool
	RetainAsPublished bool
	ID                uint32 // subscription identifier; 0: none

	// Retained asks Subscribe for retained messages. It is not kept.
	Retained RetainedWhen
}

// RetainedWhen says when Subscribe queues the retained messages that match.
type RetainedWhen byte

// Shared subscriptions get no retained messages, whatever they ask for.
const (
	RetainedNever  RetainedWhen = iota
	RetainedIfNew               // if the subscription was not there
	RetainedAlways              // also if it was
)

// Subscribed is what became of a subscription.
type Subscribed struct {
	Existed bool // it was there, and was replaced

	// Queued says that its retained messages with a QoS above 0 go through the queue: the session is
	// persistent. They fill at most a third of it, and the rest follows as the holder acknowledges.
	// Those with QoS 0, and those of other sessions, come from Engine.Retained.
	Queued bool
	Direct int    // with Queued: above 0 if some have QoS 0, or may have
	Last   Offset // with Queued: of the last one that is queued so far; 0: there is none
}

// Delivery says how a message goes to one session. When several of its
// subscriptions match, they are one delivery at the highest QoS [MQTT-3.3.4-2].
type Delivery struct {
	QoS    byte
	Retain bool     // the RETAIN flag to send
	IDs    []uint32 // subscription identifiers; shared, do not change
	// Ticket is set on a shared message with QoS 1 or 2 for a session without a queue; see Recipient.Window.
	// Unless it is given to Ack, another member gets the message when the session ends.
	Ticket Offset `cbor:",omitempty"`
	// After is set on a message with QoS 0 whose publisher may have earlier messages in the session's queue. Those are
	// the entries up to here, and its later ones follow. The entry may not be readable yet, and may expire unread.
	After Position `cbor:",omitempty"`
}

// A Sink receives for a session that is held. Its methods must return at once
// and may be called from any goroutine. They may be called before Claim returns.
//
// They, and the done functions given to an Engine, may call Ack and
// Release. They must not call what may wait for the engine: it waits for them.
type Sink interface {
	// Deliver hands over a message that is not queued: QoS 0, or any QoS for a
	// session that is not persistent. m is valid only during the call. One that
	// is under way while the session is lost may come after Lost.
	Deliver(m *Message, d Delivery)
	// Wake says that the queue has entries that Read has not returned yet.
	Wake()
	// Lost says that the session is held no longer, and why: it was claimed
	// again, dropped, ended with a full queue or it expired, or the engine fails.
	Lost(why error)
}

// A Taker is a Sink that can send an entry without a Read, which saves waking a goroutine.
type Taker interface {
	// Take offers the newest entry of the queue, and reports whether that counts as read now. It must
	// decline unless it has read the entry with the offset before, and no Read is under way. Wake follows then.
	Take(Entry) bool
}

// An Offset is the position of an entry in the queue of a session: 1, 2, 3, …
// It is durable, so that a packet identifier derived from it is the same after a crash,
// and is never used for another message. A client's queue may skip some after a crash.
// In a session with several parts, offsets only rise, and hold for one Claim; its
// entries have a PacketID instead.
type Offset uint64

// A Position names an entry by its partition and its Offset in that partition. The zero Position names none.
type Position uint64

// PositionOf returns the Position of an entry, or the zero Position for offset 0.
func PositionOf(partition int, o Offset) Position {
	if o == 0 {
		return 0
	}
	return Position(QueueID(partition, uint64(o)))
}

// Split returns the partition and the offset in it.
func (p Position) Split() (partition int, o Offset) {
	partition = QueuePartition(uint64(p))
	return partition, Offset(QueueID(partition, uint64(p)))
}

// An Entry is one queued message of a persistent session.
type Entry struct {
	Offset   Offset
	Message  *Message // nil when Released: only the PUBREL is still to be sent
	Delivery Delivery
	Sent     bool   // it may have been sent before: DUP
	Released bool   // a PUBREC was received for it
	PacketID uint16 `cbor:"-"` // 0: it follows from the Offset
	// StaleID says that the client may hold this identifier for another message, which a promotion or a restore has lost.
	StaleID bool `cbor:",omitempty"`
	// Source is where a session with several parts has the entry. It is set by package partition.
	Source Position `cbor:"-"`
}

// Position returns the entry's position, as Delivery.After names it.
func (e *Entry) Position() Position {
	if e.Source != 0 {
		return e.Source
	}
	return PositionOf(0, e.Offset)
}

// A Will is a message to be published when a connection ends without DISCONNECT.
type Will struct {
	Session SessionID
	Message Message       // its Expires counts from the Unix epoch on, not from a publication nobody knows yet
	Delay   time.Duration // from the end of the connection; from Wills, no longer than the session goes on
	Ref     auth.Ref      // who may have it published; asked again when it is due
	Closed  time.Time     // when the connection ended; zero: it was cut by a crash
}

// A Claim asks for a session. It crosses links as it is, and so does Claimed: never rename their fields.
type Claim struct {
	ID     SessionID
	Clean  bool          // discard what is there first
	UID    string        // of the owner; a session that another UID has left is discarded
	Expiry time.Duration // how long the session outlives its connection; 0: it is not persistent; Forever
	Queue  int           // messages the queue may hold; 0: the engine's default
	// QueueBytes is how many bytes of messages the queue may hold; 0: the engine's default.
	QueueBytes int64
	// EndWhenFull has the session end, with all it holds, when a message finds no
	// room in its queue; the message goes on to everybody else, and its publisher
	// hears of it when the end is durable too. The will is kept, and due at once.
	// Otherwise the message is refused to its publisher.
	EndWhenFull bool
	// DropOldest has a full queue drop its oldest messages to make room. They are counted.
	// A client's queue then also gives way at the limits of its organisation, the longest first.
	DropOldest bool
	// KeepQoS0 has messages with QoS 0 queued while nobody holds the session. It is for parts of the server.
	KeepQoS0 bool  `cbor:",omitempty"`
	Will     *Will // nil: none
	Sink     Sink  `cbor:"-"`
	// MayWait, unless it is nil, is called by Publish, on the goroutine of its caller,
	// before it waits: for room to commit the message, a key, or the store. When it is
	// not called, Publish has not waited.
	MayWait func() `cbor:"-"`
	// Resumes says that the same connection has made this claim before, of an earlier leader. The Sink is woken if messages wait.
	Resumes bool `cbor:"-"`
	// Bounds, unless nil, are checked by an engine that several brokers share.
	Bounds *Bounds

	// Part is set by package partition.
	Part Part `cbor:",omitzero"`
}

// Forever is the expiry of a session that does not expire.
const Forever = time.Duration(1<<63 - 1)

// Claimed is what a Claim found.
type Claimed struct {
	Session       Session        `cbor:"-"`
	Present       bool           // there was a session, and it goes on
	Subscriptions []Subscription // of the session that goes on
	Received      []uint16       // packet identifiers of QoS 2 messages received and not yet released
	TookOver      bool           // another broker's connection held the session, and was ended
	Unsaved       time.Time      `cbor:",omitzero"`  // as last given to MarkUnsaved
	Part          *PartState     `cbor:",omitempty"` // nil: the organisation has no partitions
	// LeftGroup says that the queue may have messages of a shared subscription that the session no longer has.
	// If its holder sets Recipient.Rights, those that it may not receive go to another member.
	LeftGroup bool `cbor:",omitempty"`
	// ReplacedWill says that an earlier connection's will was waiting, which the claim has dropped. See Close.Refused.
	ReplacedWill bool `cbor:",omitempty"`
}

// An Engine keeps and routes the messages of whole organisations.
type Engine interface {
	Router

	// Retained yields the retained messages of an organisation that match f and
	// have not expired. It sees every retained message whose Publish was called
	// before.
	Retained(ctx context.Context, org auth.OrgID, f topic.Filter) iter.Seq2[*Message, error]

	// Drop ends every session of owner, or of its organisation if its kind is
	// AnyKind, with queues, subscriptions and wills. Holders are told by Lost.
	// What an organisation has under way is refused with ErrDropped.
	Drop(ctx context.Context, owner auth.Principal) error

	// Stats counts what who has now: an owner of sessions, its organisation if the kind
	// is AnyKind, and with no organisation all of them.
	Stats(ctx context.Context, who auth.Principal) (Stats, error)
}

// A Router has the methods that an Engine and a Store share. For a Store, sessions and messages name their partitions.
type Router interface {
	// Claim takes hold of a session, of which there is one holder at a time: a
	// former one is told by Lost. It returns when what it changed is durable.
	Claim(ctx context.Context, c Claim) (Claimed, error)

	// Publish is Session.Publish for a sender without a session.
	Publish(ctx context.Context, m *Message, done func(error))

	// Wills yields the wills of sessions that nobody holds. One that cannot be read
	// comes as an error and nothing but its Session; others may follow.
	//
	// If Closed is zero, Delay is what is left of the delay. Like the session's expiry, it has run
	// since the server cut the connection or, after a crash, since the first start that followed.
	Wills(ctx context.Context) iter.Seq2[*Will, error]

	// DropWill forgets the will of a session: it was published, or must not be.
	DropWill(ctx context.Context, id SessionID) error

	// Limit sets what an organisation may have: those limits of quota that are of
	// an organisation and of sessions, subscriptions, queues and retained messages.
	// Until it is called the defaults hold. What is over a limit already stays. What
	// would go beyond one is refused with quota.Exceeded before anything changes: a
	// Claim, a Subscribe, or a message, which then goes to nobody who would queue it
	// and, if it is to be retained, to nobody at all. But see Claim.DropOldest.
	Limit(org auth.OrgID, l quota.Limits)
}

// A Selector is the part of a Session that chooses which messages it gets.
type Selector interface {
	// Subscribe adds or replaces subscriptions and tells what became of each. It
	// returns when they are durable and in effect, and with them the retained
	// messages they queued, with the RETAIN flag. Unless the engine is opened again, a retained
	// message is not queued behind a later message on its topic. With both a result and an
	// error the subscriptions are in effect, and retained messages are missing.
	Subscribe(ctx context.Context, subs []Subscription) ([]Subscribed, error)

	// Unsubscribe removes the subscription with that filter and group.
	Unsubscribe(ctx context.Context, f topic.Filter, group string) (existed bool, err error)

	// SetRecipient describes the client, for as long as it holds the session. It is in effect when it returns.
	SetRecipient(ctx context.Context, r Recipient) error
}

// A Session is a session that is held. Its methods are called by one goroutine
// at a time, except Ack and Release, which any goroutine may call.
type Session interface {
	Selector

	// Publish routes m, which it does not keep. done is called once, from any
	// goroutine, possibly before Publish returns: with nil and QoS > 0, m
	// survives a crash wherever a persistent session or a retained topic needs
	// it. With QoS 2 and a persistent session, packetID is recorded in the same
	// commit; packetID is 0 otherwise.
	Publish(ctx context.Context, m *Message, packetID uint16, done func(error))

	// Forget removes a recorded packet identifier, for PUBREL; done is called
	// when that is durable. In a persistent session, all that was published before
	// can then be read, so with 0 it only waits for that.
	Forget(packetID uint16, done func(error))

	// Read appends to dst queued entries after the given offset, in order, at
	// most cap(dst)-len(dst) of them. Expired messages are passed over and gone.
	// It may leave out entries for which Wake is yet to be called. A client may
	// get a Paced message with QoS 1 before that is durable, and so again after a crash.
	Read(ctx context.Context, after Offset, dst []Entry) ([]Entry, error)

	// Ack removes an entry, or a Delivery.Ticket: PUBACK or PUBCOMP was received.
	Ack(o Offset)

	// Release records that PUBREC was received; done is called when that is durable.
	Release(o Offset, done func(error))

	// Close lets go of the session. With an expiry of 0 it ends here and now.
	Close(ctx context.Context, c Close) error
}

// Close says how a session is let go.
type Close struct {
	Expiry   time.Duration
	KeepWill bool // the connection ended without DISCONNECT 0x00: the will is still to be published
	// Cut says that the server ended the connection by stopping or failing. Its will is kept as after a crash.
	Cut bool `cbor:",omitempty"`
	// Refused says that the client was not let in after all. The will that its claim has replaced is to be kept.
	Refused bool `cbor:",omitempty"`
	// Requeues announces calls of Requeue, and then one of MarkUnsaved. New messages with QoS 0 wait
	// for that, up to a second, so that the queue has them in order. Nothing is delivered after Close.
	Requeues bool `cbor:",omitempty"`
	// ListsSent says that Sent has the tickets of all unacknowledged messages with QoS 2 that the client
	// may have had. Only then can the other ones go to another member.
	ListsSent bool     `cbor:",omitempty"`
	Sent      []Offset `cbor:",omitempty"`
}

// Stats are numbers of an engine, of one organisation, or of one owner of sessions,
// who has no retained messages.
type Stats struct {
	Sessions      int64 // with a connection or persistent
	Persistent    int64 // of them
	Held          int64 // of them, by a connection
	Subscriptions int64
	Queued        int64 // messages in queues or about to be, each counted once for each queue
	QueuedBytes   int64
	Retained      int64
	RetainedBytes int64
	// Parts is, of one owner in one partition, how many sessions are here but counted in another.
	Parts int64 `cbor:",omitempty"`

	// Dropped is, of one owner, how many messages its full queues have dropped.
	Dropped int64 `cbor:",omitempty"`
	// Most is, of one owner, what that session has that has most of it: limits hold for
	// each session by itself.
	Most struct{ Subscriptions, Queued, QueuedBytes int64 }
	// Err tells why the engine refuses to keep anything now; nil: it does not.
	Err error
}

// Add adds the numbers of another engine or partition.
func (s *Stats) Add(other Stats) {
	s.Sessions += other.Sessions
	s.Persistent += other.Persistent
	s.Held += other.Held
	s.Subscriptions += other.Subscriptions
	s.Queued += other.Queued
	s.QueuedBytes += other.QueuedBytes
	s.Retained += other.Retained
	s.RetainedBytes += other.RetainedBytes
	s.Dropped += other.Dropped
	s.Most.Subscriptions = max(s.Most.Subscriptions, other.Most.Subscriptions)
	s.Most.Queued = max(s.Most.Queued, other.Most.Queued)
	s.Most.QueuedBytes = max(s.Most.QueuedBytes, other.Most.QueuedBytes)
	if s.Err == nil {
		s.Err = other.Err
	}
}
