package console

import (
	"net/http"
	"net/url"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/inflight"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

// A sharedPage shows a dashboard to whoever has a link.
type sharedPage struct {
	dashboardHead
	OrgName string
	Brand   string // the address of the organisation's style sheet
}

// openLink returns the view that the request's link gives.
func (s *server) openLink(r *http.Request) (auth.OrgID, *dashboard.View, error) {
	org, err := auth.ParseOrgID(r.PathValue("org"))
	if err != nil {
		return "", nil, errs.E(errs.NotFound, "There is no page at this address.")
	}
	v, err := s.Dashboards.OpenLink(r.Context(), org, secret.New(r.PathValue("token")), address(r), r.URL.Query().Get("device"))
	if err != nil {
		return "", nil, err
	}
	return org, v, inflight.AdmitRead(r.Context(), inflight.Caller{Tenant: string(org), Name: "dashboard links"})
}

// sharedDashboard serves a link: its page or, with the parameter part, its panels or its brand.
func (s *server) sharedDashboard(w http.ResponseWriter, r *http.Request) error {
	org, v, err := s.openLink(r)
	if err != nil {
		return err
	}
	part := r.URL.Query().Get("part")
	if part == "brand" {
		return s.writeBrand(w, r, org)
	}
	b, err := s.newBoard(r, org, v, r.URL.Path+"?"+url.Values{"part": {"panels"}, "device": {v.Device}}.Encode())
	if err != nil {
		return err
	}
	if part == "panels" {
		return s.render(w, r, http.StatusOK, "panels.html", b)
	}
	p := sharedPage{OrgName: v.OrgName}
	if p.dashboardHead, err = newDashboardHead(r, v, b); err != nil {
		return err
	}
	digest, err := s.Brands.Digest(r.Context(), org)
	if err != nil {
		return err
	}
	if digest != "" {
		p.Brand = r.URL.Path + "?part=brand&v=" + digest
	}
	return s.render(w, r, http.StatusOK, "shared.html", p)
}
