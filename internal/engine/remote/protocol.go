package remote

import (
	"time"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/engine"
	"github.com/keepmq/keepmq/internal/quota"
	"github.com/keepmq/keepmq/internal/topic"
	"github.com/keepmq/keepmq/internal/wire"
)

// The protocol. The names of methods and fields, including those of the engine's own
// types, are shared with other releases: add to them, never rename them.
const (
	// From the client, applied in order within an organisation.
	notePublish wire.Notice[request[publication]]   = "publish"
	noteAck     wire.Notice[request[engine.Offset]] = "ack"
	noteRelease wire.Notice[request[engine.Offset]] = "release"
	noteForget  wire.Notice[request[uint16]]        = "forget"
	noteLimit   wire.Notice[request[quota.Limits]]  = "limit"
	// noteFree gives up a session or a snapshot.
	noteFree wire.Notice[uint64] = "free"

	// From the client, run after the organisation's earlier notices.
	callClaim       wire.Method[request[claim], claimed]                    = "claim"
	callSubscribe   wire.Method[request[[]engine.Subscription], subscribed] = "subscribe"
	callUnsubscribe wire.Method[request[engine.Subscription], bool]         = "unsubscribe"
	callRead        wire.Stream[request[span], engine.Entry]                = "read"
	callClose       wire.Method[request[engine.Close], none]                = "close"
	callRetained    wire.Stream[request[topic.Filter], engine.Message]      = "retained"
	callWills       wire.Stream[request[none], will]                        = "wills"
	callDropWill    wire.Method[request[engine.SessionID], none]            = "drop-will"
	callDrop        wire.Method[request[auth.Principal], none]              = "drop"
	callStats       wire.Method[request[auth.Principal], stats]             = "stats"
	callHealth      wire.Method[request[none], none]                        = "health"
	callSynced      wire.Method[request[none], engine.Tally]                = "synced"
	callQueueOrgs   wire.Method[request[none], []auth.OrgID]                = "queue-orgs"
	callQueues      wire.Stream[request[none], engine.Queue]                = "queues"
	callClearQueue  wire.Method[request[uint64], int64]                     = "clear-queue"
	callDeleteQueue wire.Method[request[uint64], none]                      = "delete-queue"
	callDropOldest  wire.Method[request[map[uint64]bool], none]             = "drop-oldest"
	callSnapshot    wire.Method[request[none], none]                        = "snapshot"
	callResume      wire.Method[request[none], bool]                        = "resume"
	callExport      wire.Stream[request[none], record]                      = "export"
	callOutline     wire.Stream[request[none], record]                      = "outline"
	callCheck       wire.Method[request[none], checked]                     = "check"
	callImport      wire.Method[request[none], none]                        = "import"

	// From the server, in order within an organisation.
	noteDone    wire.Notice[event[wire.Error]] = "done"
	noteDeliver wire.Notice[event[delivery]]   = "deliver"
	noteSkipped wire.Notice[event[int]]        = "skipped"
	noteWake    wire.Notice[event[none]]       = "wake"
	noteLost    wire.Notice[event[wire.Error]] = "lost"

	// From the server, during an import.
	callBefore  wire.Method[uint64, none]   = "import-before"
	callRecords wire.Stream[uint64, record] = "import-records"
)

// A request is the envelope of everything that a client sends. The client picks the numbers.
type request[T any] struct {
	Org    auth.OrgID
	Handle uint64 `cbor:",omitempty"` // of a session, a snapshot or an import
	Done   uint64 `cbor:",omitempty"` // of the callback that noteDone answers
	Arg    T
}

// An event is addressed to a session or a callback.
type event[T any] struct {
	To  uint64
	Arg T
}

type (
	none = struct{}

	publication struct {
		Message  engine.Message
		PacketID uint16 `cbor:",omitempty"`
	}
	delivery struct {
		Message engine.Message
		How     engine.Delivery
	}
	claim struct {
		ID                             engine.SessionID
		UID                            string
		Expiry                         time.Duration
		Queue                          int
		QueueBytes                     int64
		Clean, EndWhenFull, DropOldest bool
		Will                           *engine.Will
	}
	claimed struct {
		Present       bool
		Subscriptions []engine.Subscription
		Received      []uint16
	}
	subscribed struct {
		Results []engine.Subscribed
		Error   wire.Error
	}
	span struct {
		After engine.Offset
		Count uint16
	}
	will struct {
		Will  *engine.Will
		Error wire.Error
	}
	stats struct {
		Stats  engine.Stats // without Err
		Health wire.Error
	}
	record  struct{ Key, Value []byte }
	checked struct{ Queued, Retained int64 }
)

// costOf estimates the memory that a waiting message takes.
func costOf(m *engine.Message) int64 {
	return int64(len(m.Payload) + len(m.Properties) + len(m.Topic.String()) + 256)
}
