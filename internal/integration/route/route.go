// Package route keeps the routes of organisations, and decides what each may carry.
//
// A route takes the messages on a topic filter, or the records of a Kafka topic, and writes those that meet
// its condition to a destination, optionally transformed. It acts with the present rights of its owner, within
// a reach of its own; see reach.go. Its addresses, its password and its key are sealed, and every change is audited.
//
// Package delivery does the work, and the other packages below this one are the kinds of destinations.
package route

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/mapper"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// outage is the error that callers see when the store fails.
const outage errs.Outage = "routes are unavailable now; try again"

// A Config holds the dependencies of a Service. All fields are required except Guard and Sockets.
type Config struct {
	DB        store.DB
	Ring      *keyring.Ring
	Engine    engine.Engine
	Runner    *delivery.Runner
	Access    access.Checker
	Messaging access.Messaging
	Devices   *devices.Service
	// Limits returns the limits that hold for an organisation.
	Limits func(context.Context, auth.OrgID) (quota.Limits, error)
	// Viewer returns the decoders of an organisation's presets, which know what devices have announced.
	Viewer func(context.Context, auth.OrgID, *mapping.Table) (*mapper.Viewer, error)
	// Meanings returns the meanings that the device types declare for their channels.
	Meanings func(context.Context, auth.OrgID) (reading.TypeMeanings, error)
	// Computed returns the values that the history has computed from a message.
	Computed func(context.Context, auth.OrgID, formula.Query) ([]reading.Value, error)
	// Recorded returns the labels and the units that the history has given a source.
	Recorded func(context.Context, auth.OrgID, reading.RecordedQuery) (reading.RecordedAnswer, error)
	// Schemas returns the event schemas of an organisation's device types.
	Schemas func(context.Context, auth.OrgID) (eventschema.Spec, error)
	// Refusals is told of invalid events that routes publish.
	Refusals *refusal.Log
	// Guard says which addresses routes may connect to.
	Guard webhook.Guard
	// Sockets are the paths of the Unix sockets that they may connect to.
	Sockets []string
}

// A Service has the routes of one store. Its methods may be called from any goroutine.
type Service struct {
	cfg     Config
	audited atomic.Uint64 // counts the audited changes of all organisations
}

// New returns a Service whose routes c.Runner runs.
func New(c Config) *Service {
	s := &Service{cfg: c}
	c.DB.Changes().Listen(func(change store.Change) {
		if change.Kind == store.Audited {
			s.audited.Add(1)
		}
	})
	c.Runner.Add(catalog{s})
	c.Devices.AddDependent(moveRecorder{})
	return s
}

// A Spec is the definition of a route. As JSON it has nothing secret.
type Spec struct {
	// From is a topic filter, or the URL of a Kafka topic.
	From string `json:"from"`
	// To is a URL, or "topic:" and a topic with placeholders. In a Route, the parts that may be secret are left out.
	To        string              `json:"to"`
	Where     string              `json:"where,omitempty"`     // a condition in JSONata
	Transform string              `json:"transform,omitempty"` // an expression in JSONata for the new payload
	Options   destination.Options `json:"options"`
	Password  secret.String       `json:"-"` // or the token, or the secret key; empty in a Route
	Key       secret.String       `json:"-"` // of Options.Certificate; empty in a Route
	Devices   *Devices            `json:"-"` // nil in a new route: all that its creator has
}

// A Change has the parts of a Spec that are to be replaced.
type Change struct {
	From, To, Where, Transform                *string
	Username, Table, Layout, SASL, Region, CA *string
	Password                                  *string
	Certificate, Key                          *string
	TokenURL, Scope, Extensions               *string
	Delivery, Fields                          *string
	BatchSize                                 *int
	Devices                                   *Devices

	// Backlog is KeepBacklog, ApplyBacklog or empty. See revision.go.
	Backlog string
}

// A Route is a route with its state.
type Route struct {
	Name string
	Spec
	Owner auth.Principal // on whose rights it runs
	// OwnerName is the owner's, if that is a person. Only Get sets it.
	OwnerName string
	Paused    bool
	Created   time.Time
	Updated   time.Time
	// ExactlyOnce says that its destination has transactions.
	ExactlyOnce bool
	// Managed says that it is an action or a connector, which only Watson's API changes.
	Managed bool
	Status  delivery.Status
	// Warnings describe likely mistakes. Only Create and Update set them.
	// The warnings of Update begin with its Effects.
	Warnings []string
}
