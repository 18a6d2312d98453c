// Package forwarding keeps the actions and connectors of Watson's API, and runs them as routes.
//
// An action is a request that is made when a rule reports that its condition holds. A connector
// delivers events of devices, and states, to the destinations of a service: a webhook, CouchDB, Kafka or
// PostgreSQL. Package delivery has their queues, retries and failed messages.
package forwarding

import (
	"log/slog"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Config holds the dependencies of a Service. All fields are required except Guard and Now.
type Config struct {
	DB       store.DB
	Devices  *devices.Service // decides who may do what
	Runner   *delivery.Runner
	Ring     *keyring.Ring
	Web      *safehttp.Client
	CheckURL func(string) error // refuses HTTPS addresses that must not be called
	Guard    webhook.Guard      // says where Kafka and PostgreSQL may be
	Log      *slog.Logger
	Now      func() time.Time // nil: time.Now
}

// A Service has the actions and connectors of one store. Its methods may be called from any goroutine.
type Service struct{ Config }

// New returns the Service of c.DB, whose actions and connectors c.Runner runs.
func New(c Config) *Service {
	if c.Now == nil {
		c.Now = time.Now
	}
	s := &Service{Config: c}
	c.Runner.Add(catalog{s})
	return s
}

// now returns the current time, truncated to the precision of the store.
func (s *Service) now() time.Time { return s.Now().UTC().Truncate(time.Microsecond) }

// outage is the error that callers see when the store fails.
const outage errs.Outage = "actions and connectors are unavailable now; try again"
