// Package delivery runs routes: it takes messages from their queues and writes them to their destinations.
//
// Each Job has a persistent session, which is its backlog. A message leaves the backlog only once the
// destination has committed it, or the list of failed messages has it. A transactional destination
// commits the job's position with the messages, and messages that this position covers are not written again.
// The other destinations get each message at least once, with the same ID.
//
// Whether a refusal is the fault of a message or of its destination is decided by evidence: see blame.go.
//
// In an organisation with partitions, a job has a worker, a session and a position for each. In a cluster those
// workers run on the partitions' leaders (leader.go), and call control for all database access (ledger.go).
//
// A destination that is slow or gone delays nobody else. Whatever is dropped is counted.
//
// The package does not decide who may have a route or what it may carry: a Catalog does.
package delivery

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A Key identifies a job. Its ID is never used for another.
type Key struct {
	Org auth.OrgID
	ID  string
}

// A Catalog has the stored definitions of jobs.
type Catalog interface {
	// Versions returns every job that is to have a backlog. A job restarts when its version changes.
	// The part of a version after a space covers inputs other than the job's own settings, such as limits.
	Versions(ctx context.Context) (map[Key]string, error)
	// Load returns the current definition of a job.
	Load(ctx context.Context, key Key) (*Job, error)
}

// A Job says what a worker reads, and where it writes. It is not changed once it is loaded.
type Job struct {
	Name   string // by which people know it
	Target string // says where it writes, without secrets
	Paused bool   // its messages wait

	// Filters select the messages. They are not used if the job has a Source.
	Filters []string
	// Source, if set, returns a connection to read from in place of a queue.
	Source func() destination.Source
	// Queue and QueueBytes bound the backlog. Zero is the engine's default.
	Queue      int
	QueueBytes int64
	// Managed says that it belongs to an action or a connector of Watson's API.
	Managed bool
	// Connector says that the session has the owner engine.ConnectorOwner.
	Connector bool

	Kind destination.Kind
	// Place is the destination.Config.Place of a destination that keeps a position.
	Place string
	// Connect returns a destination that is not yet open, for the messages of one partition.
	Connect func(partition int) destination.Destination
	// Reopens says that a worker opens the same destination again after an error, because that remembers what it has sent.
	Reopens bool
	// Prepare is called before every write, so that a change of rights takes effect at once.
	// While it returns errs.Denied, the messages wait.
	Prepare func(context.Context) (Stage, error)

	// Export, if set, adds the handlers from which an Importer makes the same job on another node.
	Export func(*rpc.Mux)
	// Pinned, if set, reports whether the job must run in control's process all the same.
	Pinned func(context.Context) (bool, error)

	staging sync.Mutex // lets one worker at a time use Prepare or a Stage
}

// An Importer returns the job that control exports on a link. It fails with rpc.ErrUnknownMethod for a job of another catalog.
type Importer func(ctx context.Context, control *rpc.Conn, key Key) (*Job, error)

// A Stage decides the outcome of a message. It must not change the message.
type Stage func(*Input) Outcome

// An Input is a message as a job has received it. The list of failed messages stores it as JSON.
type Input struct {
	ID         string                 `json:"id"`
	Offset     uint64                 `json:"offset,omitempty"`
	Time       time.Time              `json:"time"`             // when it was first received
	Arrived    time.Time              `json:"arrived,omitzero"` // when another route published it again, if one has
	Expires    time.Time              `json:"expires,omitzero"`
	Topic      string                 `json:"topic"`
	Key        []byte                 `json:"key,omitempty"` // of a record from a Source
	Payload    []byte                 `json:"payload"`
	QoS        byte                   `json:"qos"`
	Retain     bool                   `json:"retain,omitempty"`
	From       auth.Principal         `json:"from"`
	Properties destination.Properties `json:"properties"`
	Replayed   bool                   `json:"replayed,omitempty"` // as in engine.Message
	// SetAside says that it has not failed, and came to the list only because the job stopped during its write.
	SetAside bool `json:"set_aside,omitempty"`

	queued   bool // it comes from the backlog, so it moves the position
	buffered bool // it has QoS 0, and is only in memory
	seen     bool // an earlier attempt may have written it
	retried  bool // it comes from the list of failed messages
	resent   bool // it was delivered, and the destination has lost it

	stored *bool // whether the destination has it, if that was asked
}

// InputOf returns a message of the engine as an Input without an ID.
func InputOf(m *engine.Message) Input {
	in := Input{
		Time: time.UnixMilli(m.Received).UTC(), Expires: m.Expires, Topic: m.Topic.String(),
		Payload: m.Payload, QoS: m.QoS, Retain: m.Retain, Replayed: m.Replayed, From: m.From,
	}
	if len(m.Properties) > 0 {
		p := m.Properties.WithoutReceived().Properties()
		in.Properties = destination.Properties{
			ContentType: p.ContentType.Or(""), ResponseTopic: p.ResponseTopic.Or(""), CorrelationData: p.CorrelationData, User: p.UserProperties,
		}
	}
	if first := m.FirstReceived(); first.Before(in.Time) {
		in.Arrived = in.Time
		in.Time = first.Truncate(time.Millisecond).UTC()
	}
	return in
}

// IsRetried reports whether the message has failed before, and comes from the list of failed messages.
func (in *Input) IsRetried() bool { return in.retried && !in.SetAside }

// Queued returns when the message was published on its present topic.
func (in *Input) Queued() time.Time {
	if in.Arrived.IsZero() {
		return in.Time
	}
	return in.Arrived
}

// Message returns the input as it is delivered if nothing changes it.
func (in *Input) Message() destination.Message {
	return destination.Message{
		ID: in.ID, Offset: in.Offset, Time: in.Time, Topic: in.Topic,
		Payload: in.Payload, QoS: in.QoS, Retain: in.Retain, Properties: in.Properties,
	}
}

// A Verdict is the decision of a Stage.
type Verdict int

// The verdicts.
const (
	Deliver Verdict = iota
	Filter          // the message is not for this job
	Reject          // it goes to the list of failed messages
	Expire          // it is too late for it
	Wait            // the Stage cannot decide now, so the batch is tried again
)

func (v Verdict) String() string {
	return [...]string{"delivered", "filtered", "failed", "expired", "waiting"}[v]
}

// An Outcome is a Stage's result for a message.
type Outcome struct {
	Verdict    Verdict
	Message    destination.Message // with Deliver
	LostValues int                 // with Deliver: values in the payload that are no valid readings
	Reason     string              // with the other verdicts

	ReplacedTime bool // with Deliver: the transformation has given a reading a time that cannot be used
}

func (j *Job) session(key Key) engine.SessionID {
	owner := auth.Principal{Org: key.Org, Kind: auth.System, ID: engine.RouteOwner + key.ID}
	if j.Connector {
		owner.ID = engine.ConnectorOwner
	}
	return engine.SessionID{Owner: owner, Client: j.Name}
}

// keyOf returns the job that a route's session belongs to.
func keyOf(id engine.SessionID) Key {
	if route, ok := strings.CutPrefix(id.Owner.ID, engine.RouteOwner); ok {
		return Key{id.Owner.Org, route}
	}
	return Key{id.Owner.Org, id.Client}
}

// sameSettings reports whether a job's own settings are the same in two versions.
func sameSettings(a, b string) bool {
	a, _, _ = strings.Cut(a, " ")
	b, _, _ = strings.Cut(b, " ")
	return a == b
}
