package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/integration/localnet"
)

const localNetworksPath = "/server/networks"

// A localNetworksPage lets an administrator open private networks to routes.
type localNetworksPage struct {
	frame
	said
	localnet.Status
	Adding  bool // it shows the form in place of the list
	Network input
}

func (s *server) showLocalNetworks(w http.ResponseWriter, r *http.Request, actor iam.Actor, p localNetworksPage) (err error) {
	if p.Status, err = s.LocalNetworks.Status(r.Context(), actor); err != nil {
		return err
	}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	p.Adding = r.URL.Path != localNetworksPath && !p.InFile
	p.Network = input{Name: "network", Label: "Address or range", Value: r.PostFormValue("network"), Max: 50,
		Hint: "The IP address of the database, such as 192.168.1.20, or a range such as 192.168.1.0/24."}
	return s.render(w, r, p.status(), "local_networks.html", p)
}

func (s *server) allowLocalNetwork(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	if err := s.LocalNetworks.Allow(r.Context(), actor, posted(r, "network")); err != nil {
		return showRefusal(w, r, actor, err, s.showLocalNetworks, localNetworksPage{})
	}
	return redirect(w, r, localNetworksPath+"?done=saved")
}

func (s *server) withdrawLocalNetwork(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	if err := s.LocalNetworks.Withdraw(r.Context(), actor, posted(r, "network")); err != nil {
		return showRefusal(w, r, actor, err, s.showLocalNetworks, localNetworksPage{})
	}
	return redirect(w, r, localNetworksPath+"?done=deleted")
}

// NeedsLocalNetwork reports whether the form was refused for an address that an administrator can allow in the console.
func (s said) NeedsLocalNetwork() bool { return strings.Contains(s.Wrong, localnet.Page) }
