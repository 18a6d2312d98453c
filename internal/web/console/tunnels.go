package console

import (
	"net/http"
	"strconv"

	"github.com/keepmq/keepmq/internal/edge/hub"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A tunnelsPage lists tunnels, takes the owner's consent, and sets the policy.
type tunnelsPage struct {
	frame
	said
	Tunnels []hub.Tunnel
	Form    []input
}

func (s *server) showTunnels(w http.ResponseWriter, r *http.Request, actor iam.Actor, p tunnelsPage) (err error) {
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	if p.Tunnels, err = s.Edge.Tunnels(r.Context(), actor, p.Org.ID); err != nil {
		return err
	}
	policy, err := s.Edge.Policy(r.Context(), actor, p.Org.ID)
	if err != nil {
		return err
	}
	p.Form = []input{
		{
			Name:    "consent",
			Label:   "An owner's consent",
			Value:   strconv.FormatBool(policy.Consent),
			Choices: []choice{{"false", "Not required"}, {"true", "Required for each tunnel"}},
		},
		{Name: "max", Label: "Time limit", Type: "duration", Hint: "A tunnel closes after this time. The maximum is 12 hours", Example: "30 min",
			Value: hub.Tunnel{Seconds: policy.MaxSeconds}.Duration()},
	}
	return s.render(w, r, p.status(), "tunnels.html", p)
}

func (s *server) changeTunnels(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	switch r.PostFormValue("do") {
	case "approve":
		_, err = s.Edge.Approve(r.Context(), actor, org.ID, r.PostFormValue("id"))
	case "close":
		err = s.Edge.Revoke(r.Context(), actor, org.ID, r.PostFormValue("id"))
	default:
		most, _ := typedDuration("max", posted(r, "max")) // SetPolicy refuses 0
		err = s.Edge.SetPolicy(r.Context(), actor, org.ID, hub.TunnelPolicy{Consent: r.PostFormValue("consent") != "false", MaxSeconds: int64(most.Seconds())})
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showTunnels, tunnelsPage{})
	}
	return leadTo(w, r, "/tunnels", org.ID, "saved")
}
