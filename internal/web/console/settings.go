package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
)

// A settingsPage shows how an organisation works.
type settingsPage struct {
	frame
	said
	Colour string // of its brand; "": the default
	Look   guestBrand
	Name   input
	Mail   bool // the server sends e-mail
	Admin  bool // of the installation
}

// ofOrg is the frame of a page that is about one organisation. Of a form that is too large
// nothing is known: not even which organisation it is about.
func (s *server) ofOrg(r *http.Request, actor iam.Actor) (frame, error) {
	if err := r.ParseForm(); err != nil {
		return frame{}, errs.E(errs.Invalid, "the form is larger than %d bytes, or malformed; use the command line or the API for large input", maxBody)
	}
	f, err := s.frame(r, actor)
	if err == nil && f.Org.ID == "" {
		err = errs.E(errs.NotFound, "You are not a member of any organisation.")
	}
	return f, err
}

func (s *server) settings(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showSettings(w, r, actor, newSaid(r), "")
}

// showSettings shows the settings; typed is the name that somebody wants instead.
func (s *server) showSettings(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said, typed string) (err error) {
	ctx := r.Context()
	p := settingsPage{said: what, Mail: s.registry.People.SendsMail()}
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	p.Name = input{Name: "name", Label: "Name", Value: p.Org.Name, Max: 100}
	if typed != "" {
		p.Name.Value = typed
	}
	brand, err := s.Brands.Get(ctx, actor, p.Org.ID)
	if optional(err) != nil {
		return err
	}
	p.Colour = brand.Colour
	if p.Look, err = s.guestBrandOf(ctx, p.Org.ID); err != nil {
		return err
	}
	p.Admin = actor.Admin
	return s.render(w, r, p.status(), "settings.html", p)
}

// changeSettings gives an organisation another name.
func (s *server) changeSettings(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	name := posted(r, "name")
	if name == "" {
		err = errs.E(errs.Invalid, "the name must have 1 to 100 characters")
	} else {
		_, err = s.registry.Orgs.UpdateOrg(r.Context(), actor, records.Org{ID: f.Org.ID, Name: name})
	}
	if err == nil {
		return leadTo(w, r, "/settings", f.Org.ID, "saved")
	}
	var what said
	if err := what.refused(err); err != nil {
		return err
	}
	return s.showSettings(w, r, actor, what, name)
}

// A networksPage shows from where clients may connect, or what a change would do.
type networksPage struct {
	frame
	said
	Network   networks.Network            // as it is or, with Cut, as somebody wants it
	Cut       *brokeradmin.NetworkPreview // whom the change would disconnect
	Mode      input
	Ranges    input
	Countries input
}

var networkModes = []choice{{networks.NetworkOff, "from everywhere"}, {networks.NetworkAllow, "only from the listed networks"}, {networks.NetworkDeny, "from everywhere except the listed networks"}}

// showNetworks completes p and shows it. A Network in it is what somebody typed.
func (s *server) showNetworks(w http.ResponseWriter, r *http.Request, actor iam.Actor, p networksPage) (err error) {
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	now, err := s.registry.Networks.Network(r.Context(), actor, p.Org.ID)
	if err != nil {
		return err
	}
	if p.Network.Mode == "" {
		p.Network = now
	}
	p.Mode = input{Name: "mode", Label: "Clients may connect", Value: p.Network.Mode, Choices: networkModes}
	p.Ranges = input{Name: "ranges", Label: "Addresses and ranges", Type: "area", Value: strings.Join(p.Network.Ranges, "\n"), Optional: true,
		Hint: "One per line, in IPv4 or IPv6", Example: "192.0.2.0/24"}
	p.Countries = input{Name: "countries", Label: "Countries", Value: strings.Join(p.Network.Countries, " "), Optional: true, Max: 1000,
		Hint: "Two capital letters each", Example: "SE NO"}
	return s.render(w, r, p.status(), "networks.html", p)
}

// changeNetworks shows what network rules would do, and sets them when it is asked to.
func (s *server) changeNetworks(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	p := networksPage{Network: networks.Network{Mode: r.PostFormValue("mode"), Ranges: strings.Fields(r.PostFormValue("ranges")), Countries: strings.Fields(r.PostFormValue("countries"))}}
	err := s.checkListsApply(r.Context(), actor, f.Org.ID, p.Network)
	if err == nil && r.PostFormValue("do") == "set" {
		if _, err = s.registry.Networks.SetNetwork(r.Context(), actor, f.Org.ID, p.Network); err == nil {
			return leadTo(w, r, "/settings/networks", f.Org.ID, "saved")
		}
	} else if err == nil {
		var cut brokeradmin.NetworkPreview
		if cut, err = s.Broker.PreviewNetwork(r.Context(), actor, f.Org.ID, p.Network); err == nil {
			p.Cut = &cut
		}
	}
	if err != nil {
		if err := p.refused(err); err != nil {
			return err
		}
	}
	return s.showNetworks(w, r, actor, p)
}

// checkListsApply refuses new ranges or countries while clients may connect from
// everywhere, where they would have no effect. Turning rules off may keep their lists.
func (s *server) checkListsApply(ctx context.Context, actor iam.Actor, org auth.OrgID, typed networks.Network) error {
	entries := slices.Concat(typed.Ranges, typed.Countries)
	if typed.Mode != networks.NetworkOff || len(entries) == 0 {
		return nil
	}
	stored, err := s.registry.Networks.Network(ctx, actor, org)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if !slices.Contains(stored.Ranges, entry) && !slices.Contains(stored.Countries, entry) {
			return errs.E(errs.Invalid, "%.60q has no effect while clients may connect from everywhere; "+
				"choose whether to allow or to block the listed networks", entry)
		}
	}
	return nil
}

// A policiesPage shows what devices must present, or what a change would do.
type policiesPage struct {
	frame
	said
	Default input
	Types   []policyRow
	Looked  bool  // it shows what a change would do
	Without int64 // devices that could not connect
}

type policyRow struct {
	networks.Compliance
	Choice input
}

var policyChoices = []choice{{networks.PolicyEither, "a token or a certificate"}, {networks.PolicyToken, "a token"}, {networks.PolicyCertificate, "a certificate"}, {networks.PolicyBoth, "a token and a certificate"}}

func (s *server) policies(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showPolicies(w, r, actor, policiesPage{said: newSaid(r)}, networks.Policies{})
}

// showPolicies completes p and shows it, with the policies as they would be after change.
func (s *server) showPolicies(w http.ResponseWriter, r *http.Request, actor iam.Actor, p policiesPage, change networks.Policies) (err error) {
	ctx := r.Context()
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	now, err := s.registry.Networks.Policies(ctx, actor, p.Org.ID)
	if err != nil {
		return err
	}
	if change.Default != "" {
		now.Default = change.Default
	}
	p.Default = input{Name: "default", Label: "Devices present", Value: now.Default, Choices: policyChoices}
	all, err := s.registry.Networks.Compliance(ctx, actor, p.Org.ID, change)
	if err != nil {
		return err
	}
	for _, c := range all {
		own, changed := change.Types[c.Type]
		if !changed {
			own = now.Types[c.Type]
		}
		p.Without += c.Without
		p.Types = append(p.Types, policyRow{c, input{Name: "type." + c.Type, Label: c.Type, Value: own, Choices: append([]choice{{"", "as above"}}, policyChoices...)}})
	}
	return s.render(w, r, p.status(), "policies.html", p)
}

// changePolicies shows what policies would do, and sets them when it is asked to.
func (s *server) changePolicies(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	change := networks.Policies{Default: r.PostFormValue("default"), Types: map[string]string{}}
	for name := range r.PostForm {
		if typ, ok := strings.CutPrefix(name, "type."); ok {
			change.Types[typ] = r.PostForm.Get(name)
		}
	}
	p := policiesPage{Looked: true}
	if r.PostFormValue("do") == "set" {
		_, err = s.registry.Networks.SetPolicies(r.Context(), actor, f.Org.ID, change)
	} else {
		_, err = s.registry.Networks.Compliance(r.Context(), actor, f.Org.ID, change)
	}
	if err != nil {
		if err := p.refused(err); err != nil {
			return err
		}
		p.Looked = false
		return s.showPolicies(w, r, actor, p, networks.Policies{})
	}
	if r.PostFormValue("do") == "set" {
		return leadTo(w, r, "/settings/policies", f.Org.ID, "saved")
	}
	return s.showPolicies(w, r, actor, p, change)
}
