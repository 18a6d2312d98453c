package brokerlink

import (
	"cmp"
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

type restartOf struct {
	Org   auth.OrgID
	Reset bool
}

const (
	restart rpc.Method[restartOf, bool] = "front.restart" // true: the organisation is stored there
	retell  rpc.Method[none, none]      = "front.retell"
)

func (f *Front) handleClients(m *rpc.Mux) {
	f.handleAdmin(m)
	sendDirect.Handle(m, f.broker.SendDirect)
	retell.Handle(m, func(context.Context, none) (none, error) { f.retell(); return none{}, nil })
	restart.Handle(m, func(ctx context.Context, r restartOf) (bool, error) {
		return f.stores(r.Org), f.broker.Restart(ctx, r.Org, r.Reset)
	})
}

// retell reports all open connections. Control skips those that it knows.
func (f *Front) retell() {
	f.broker.Retell(func(c broker.Connect) {
		c.Continued = f.cluster
		f.facts.add(fact{Connected: &c})
	})
}

// Restart is broker.Broker.Restart on all fronts.
func (h *Hub) Restart(ctx context.Context, org auth.OrgID, reset bool) error {
	_, err := askAll(ctx, h, func(ctx context.Context, conn *rpc.Conn) (served[none], error) {
		here, err := restart.Call(ctx, conn, restartOf{org, reset})
		return served[none]{Here: here}, err
	})
	return err
}

// Retell is broker.Broker.Retell for all fronts.
func (h *Hub) Retell(open func(broker.Connect)) {
	for _, c := range h.clients.list("") {
		h.clients.ifOpen(c, open)
	}
	gather(h.life, h, retell, none{})
}

// Connected is broker.Broker.Connected for all fronts.
func (h *Hub) Connected(org auth.OrgID) []broker.Connect {
	if org == "" {
		return nil
	}
	all := h.clients.list(org)
	slices.SortFunc(all, func(x, y broker.Connect) int {
		return cmp.Or(cmp.Compare(x.Who.Kind, y.Who.Kind), cmp.Compare(x.Who.ID, y.Who.ID), cmp.Compare(x.Client, y.Client))
	})
	return all
}
