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

func (s *server) tunnelRoutes(r router) {
	get(r, "/orgs/{org}/tunnels", "list-tunnels", "List current and recent tunnels", byOrg(s.Edge.Tunnels, listOf(same[hub.Tunnel])))
	create(r, "/orgs/{org}/tunnels", "create-tunnel", "Request a tunnel through an edge device",
		byBody(s.Edge.Request, same[hub.Tunnel]))
	single(r, "/orgs/{org}/tunnels/{id}", "get-tunnel", "Show a tunnel", byID[InTunnel](s.Edge.Tunnel, same[hub.Tunnel]))
	act(r, "/orgs/{org}/tunnels/{id}/approve", "approve-tunnel", "Consent to a tunnel",
		byID[InTunnel](s.Edge.Approve, same[hub.Tunnel]))
	remove(r, "/orgs/{org}/tunnels/{id}", "close-tunnel", "Close a tunnel, or deny a request", doByID[InTunnel](s.Edge.Revoke))
	single(r, "/orgs/{org}/tunnel-policy", "get-tunnel-policy", "Show the rules for tunnels",
		byOrg(s.Edge.Policy, same[hub.TunnelPolicy]))
	replace(r, "/orgs/{org}/tunnel-policy", "put-tunnel-policy", "Set the rules for tunnels, and close those that break them", s.putTunnelPolicy)
}

// InTunnel names a tunnel.
type InTunnel struct {
	InOrg
	ID string `path:"id" maxLength:"100" doc:"The tunnel."`
}

func (in InTunnel) id() string { return in.ID }

func (s *server) putTunnelPolicy(ctx context.Context, actor iam.Actor, in *inOrgBody[hub.TunnelPolicy]) (*body[hub.TunnelPolicy], error) {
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
