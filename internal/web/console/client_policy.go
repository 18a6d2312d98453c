package console

import (
	"fmt"
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// An ownPolicyRow is a client with its own client.queue_full.
type ownPolicyRow struct{ Kind, Name, Policy string }

// listOwnPolicies adds the clients that have their own policy to the page, if the person may see all clients.
func (s *server) listOwnPolicies(r *http.Request, actor iam.Actor, p *limitsPage) error {
	after := r.FormValue("after")
	clients, next, err := s.registry.Limits.Clients(r.Context(), actor, p.Org.ID, iam.Page{After: after})
	if errs.CodeOf(err) == errs.Denied {
		return nil
	}
	if err != nil {
		return err
	}
	for _, c := range clients {
		kind, name := c.Name()
		p.Own = append(p.Own, ownPolicyRow{Kind: kind, Name: visible(name), Policy: fmt.Sprint(c.Limits.Value(quota.ClientQueueFull))})
	}
	p.Pages = pagerOf(after, next, "/limits", p.Org.ID)
	p.OwnForm = refill(r,
		input{Name: "kind", Label: "Kind of client", Choices: []choice{{"application", "API key"}, {"user", "MQTT user"}, {"bridge", "Bridge"}}},
		input{Name: "client", Label: "Key or name"},
		input{Name: "policy", Label: "When its queue is full", Choices: []choice{
			{"refuse", "refuse: stop the publishers, and lose nothing"},
			{"drop_oldest", "drop_oldest: drop its oldest messages"},
			{"end_session", "end_session: end its session"},
			{"inherit", "As in the organisation"},
		}},
	)
	return nil
}

// setClientPolicy sets or unsets client.queue_full for one API key, MQTT user or bridge.
func (s *server) setClientPolicy(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	who, err := s.postedClient(r, actor, f.Org.ID)
	if err != nil {
		return showRefusal(w, r, actor, err, s.limits, said{})
	}
	var policy any
	if word := posted(r, "policy"); word != "inherit" {
		policy = word
	}
	if err := s.registry.Limits.SetClientLimits(r.Context(), actor, who, map[string]any{quota.ClientQueueFull.String(): policy}); err != nil {
		return showRefusal(w, r, actor, err, s.limits, said{})
	}
	return leadTo(w, r, "/limits", f.Org.ID, "saved")
}

// postedClient returns the client that the form names.
func (s *server) postedClient(r *http.Request, actor iam.Actor, org auth.OrgID) (auth.Principal, error) {
	name := posted(r, "client")
	switch posted(r, "kind") {
	case "application":
		return auth.Principal{Org: org, Kind: auth.Application, ID: name}, nil
	case "user":
		return auth.Principal{Org: org, Kind: auth.User, ID: name}, nil
	case "bridge":
		b, err := s.registry.Applications.Bridge(r.Context(), actor, org, name)
		return b.Principal(), err
	}
	return auth.Principal{}, errs.E(errs.Invalid, "the kind of client must be an API key, an MQTT user or a bridge")
}
