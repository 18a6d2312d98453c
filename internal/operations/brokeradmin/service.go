// Package brokeradmin lets an organisation look into its part of the broker: retained
// messages, clients and statistics.
//
// Nobody reads or deletes a retained message here that they could not over MQTT. Every change
// is on the audit record before it is made.
package brokeradmin

import (
	"context"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Brokers is the server's own broker, or the links to those in other processes.
type Brokers interface {
	ListClients(ctx context.Context, org auth.OrgID) ([]broker.Client, error)
	InspectClients(ctx context.Context, q broker.Inquiry) ([]broker.ClientState, error)
	DisconnectClient(ctx context.Context, id engine.SessionID) (bool, error)
	Stats(ctx context.Context, org auth.OrgID) ([]broker.Stat, error)
}

// Config names what a Service is built on. Every field is required.
type Config struct {
	DB       store.DB
	Access   access.Messaging
	Engine   engine.Managed
	Networks *networks.Service
	Guard    broker.Guard   // the broker's own
	Brokers  func() Brokers // a function, because they are built after the services
	// ExpectedGrant returns the grant that an offline client would get, or nil if it would be refused.
	ExpectedGrant func(ctx context.Context, who auth.Principal, client string) (*auth.Grant, error)
}

// A Service serves all organisations. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service.
func New(c Config) *Service { return &Service{cfg: c} }

// A Stat is one statistic, under the topic on which MQTT clients get it.
type Stat = broker.Stat

// Stats returns an organisation's statistics.
func (s *Service) Stats(ctx context.Context, a iam.Actor, org auth.OrgID) ([]Stat, error) {
	if err := s.cfg.Access.May(ctx, a, org, rbac.LimitRead, rbac.WholeOrg); err != nil {
		return nil, err
	}
	return s.cfg.Brokers().Stats(ctx, org)
}

// record writes to the audit log. The engine and the broker are not part of the transaction,
// so callers record first.
func (s *Service) record(ctx context.Context, a iam.Actor, org auth.OrgID, action, target string, detail map[string]any) error {
	return s.cfg.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		return a.Record(ctx, tx, org, action, target, detail)
	})
}
