package console

import (
	"net/http"
	"net/url"
	"strings"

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
	switch q := r.URL.Query(); {
	case q.Get("part") == "brand":
		return s.writeBrand(w, r, org)
	case q.Get("part") == "panels" && q.Has("live"):
		return s.streamBoard(w, r, org, s.linkOpener(org))
	case q.Get("part") == "panels":
		return s.writePanels(w, r, linkBoard(r, org, v))
	}
	b, err := s.loadBoard(r, linkBoard(r, org, v))
	if err != nil {
		return err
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
	allowFraming(w.Header(), v.Link.Embed)
	return s.render(w, r, http.StatusOK, "shared.html", p)
}

func linkBoard(r *http.Request, org auth.OrgID, v *dashboard.View) openedBoard {
	return openedBoard{org: org, view: v, source: r.URL.Path + "?" + url.Values{"part": {"panels"}, "device": {v.Device}}.Encode()}
}

func (s *server) linkOpener(org auth.OrgID) boardOpener {
	return func(r *http.Request) (openedBoard, error) {
		v, err := s.Dashboards.ReopenLink(r.Context(), org, secret.New(r.PathValue("token")), address(r), r.URL.Query().Get("device"))
		if err != nil {
			return openedBoard{}, err
		}
		return linkBoard(r, org, v), nil
	}
}

// allowFraming lets some origins show this one answer in a frame. That is safe for a link's page,
// which uses no session and can change nothing.
func allowFraming(h http.Header, origins string) {
	if origins == "" {
		return
	}
	const field = "Content-Security-Policy"
	h.Set(field, strings.Replace(h.Get(field), "frame-ancestors 'none'", "frame-ancestors "+origins, 1))
	h.Del("X-Frame-Options") // it cannot name sites
}
