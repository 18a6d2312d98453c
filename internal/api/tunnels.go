package api

import (
	"cmp"
	"context"
	"net"
	"net/http"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edgehub"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/registry"
)

// InTunnel names a tunnel.
type InTunnel struct {
	InOrg
	ID string `path:"id" maxLength:"100" doc:"The tunnel."`
}

func (s *server) listTunnels(ctx context.Context, actor registry.Actor, in *InOrg) (*body[list[edgehub.Tunnel]], error) {
	all, err := s.edge.Tunnels(ctx, actor, in.org())
	return &body[list[edgehub.Tunnel]]{list[edgehub.Tunnel]{Items: all}}, err
}

func (s *server) createTunnel(ctx context.Context, actor registry.Actor, in *struct {
	InOrg
	Body edgehub.TunnelRequest
}) (*body[edgehub.Tunnel], error) {
	t, err := s.edge.Request(ctx, actor, in.org(), in.Body)
	return &body[edgehub.Tunnel]{t}, err
}

func (s *server) getTunnel(ctx context.Context, actor registry.Actor, in *InTunnel) (*body[edgehub.Tunnel], error) {
	t, err := s.edge.Tunnel(ctx, actor, in.org(), in.ID)
	return &body[edgehub.Tunnel]{t}, err
}

func (s *server) approveTunnel(ctx context.Context, actor registry.Actor, in *InTunnel) (*body[edgehub.Tunnel], error) {
	t, err := s.edge.Approve(ctx, actor, in.org(), in.ID)
	return &body[edgehub.Tunnel]{t}, err
}

func (s *server) closeTunnel(ctx context.Context, actor registry.Actor, in *InTunnel) error {
	return s.edge.Revoke(ctx, actor, in.org(), in.ID)
}

func (s *server) getTunnelPolicy(ctx context.Context, actor registry.Actor, in *InOrg) (*body[edgehub.TunnelPolicy], error) {
	p, err := s.edge.Policy(ctx, actor, in.org())
	return &body[edgehub.TunnelPolicy]{p}, err
}

func (s *server) putTunnelPolicy(ctx context.Context, actor registry.Actor, in *struct {
	InOrg
	Body edgehub.TunnelPolicy
}) (*body[edgehub.TunnelPolicy], error) {
	return &body[edgehub.TunnelPolicy]{in.Body}, s.edge.SetPolicy(ctx, actor, in.org(), in.Body)
}

// tunnelStream is the WebSocket that carries a tunnel.
func (s *server) tunnelStream(w http.ResponseWriter, r *http.Request) {
	org := auth.OrgID(r.PathValue("org"))
	caller := func(ctx context.Context) (registry.Actor, error) {
		actor, err := s.caller(r.WithContext(context.WithValue(ctx, requestKey{}, requestOf(r.Context()))))
		return actor, cmp.Or(err, ownOrg(actor, org))
	}
	actor, err := caller(r.Context())
	if err == nil {
		if p := s.rated(r, w, actor, org); p != nil {
			p.write(w)
			return
		}
		err = s.edge.Relay(r.Context(), caller, org, r.PathValue("id"), func() (net.Conn, error) { return link.Accept(w, r) })
		if errs.CodeOf(err) == errs.Denied {
			s.noteRefusal(actor, org, registry.RefusedPermission)
		}
	}
	if err != nil {
		s.problem(r.Context(), err).write(w)
	}
}
