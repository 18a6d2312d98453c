package api

import (
	"context"
	"net"
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/edge/hub"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// InTunnel names a tunnel.
type InTunnel struct {
	InOrg
	ID string `path:"id" maxLength:"100" doc:"The tunnel."`
}

func (s *server) listTunnels(ctx context.Context, actor iam.Actor, in *InOrg) (*body[list[hub.Tunnel]], error) {
	all, err := s.Edge.Tunnels(ctx, actor, in.org())
	return &body[list[hub.Tunnel]]{list[hub.Tunnel]{Items: all}}, err
}

func (s *server) createTunnel(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Body hub.TunnelRequest
}) (*body[hub.Tunnel], error) {
	t, err := s.Edge.Request(ctx, actor, in.org(), in.Body)
	return &body[hub.Tunnel]{t}, err
}

func (s *server) getTunnel(ctx context.Context, actor iam.Actor, in *InTunnel) (*body[hub.Tunnel], error) {
	t, err := s.Edge.Tunnel(ctx, actor, in.org(), in.ID)
	return &body[hub.Tunnel]{t}, err
}

func (s *server) approveTunnel(ctx context.Context, actor iam.Actor, in *InTunnel) (*body[hub.Tunnel], error) {
	t, err := s.Edge.Approve(ctx, actor, in.org(), in.ID)
	return &body[hub.Tunnel]{t}, err
}

func (s *server) closeTunnel(ctx context.Context, actor iam.Actor, in *InTunnel) error {
	return s.Edge.Revoke(ctx, actor, in.org(), in.ID)
}

func (s *server) getTunnelPolicy(ctx context.Context, actor iam.Actor, in *InOrg) (*body[hub.TunnelPolicy], error) {
	p, err := s.Edge.Policy(ctx, actor, in.org())
	return &body[hub.TunnelPolicy]{p}, err
}

func (s *server) putTunnelPolicy(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Body hub.TunnelPolicy
}) (*body[hub.TunnelPolicy], error) {
	return &body[hub.TunnelPolicy]{in.Body}, s.Edge.SetPolicy(ctx, actor, in.org(), in.Body)
}

// tunnelStream is the WebSocket that carries a tunnel.
func (s *server) tunnelStream(w http.ResponseWriter, r *http.Request) {
	org := auth.OrgID(r.PathValue("org"))
	caller := func(ctx context.Context) (iam.Actor, error) {
		actor, err := s.caller(r.WithContext(context.WithValue(ctx, requestKey{}, requestOf(r.Context()))))
		if err != nil {
			return actor, err
		}
		return actor, ownOrg(actor, org)
	}
	actor, err := caller(r.Context())
	if err == nil {
		if p := s.admit(w, r, actor); p != nil {
			p.write(w)
			return
		}
		err = s.Edge.Relay(r.Context(), caller, org, r.PathValue("id"), func() (net.Conn, error) { return link.Accept(w, r) })
		if errs.CodeOf(err) == errs.Denied {
			s.noteRefusal(actor, org, refusals.RefusedPermission)
		}
	}
	if err != nil {
		s.problem(r.Context(), err).write(w)
	}
}
