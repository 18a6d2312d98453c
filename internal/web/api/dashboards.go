package api

import (
	"context"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

func (s *server) dashboardRoutes(r router) {
	get(r, "/orgs/{org}/dashboards", "list-dashboards", "List the dashboards that the caller sees", s.listDashboards)
	create(r, "/orgs/{org}/dashboards", "create-dashboard", "Create a dashboard, or import an exported one", s.createDashboard)
	single(r, "/orgs/{org}/dashboards/{id}", "get-dashboard", "Show a dashboard", s.getDashboard)
	replace(r, "/orgs/{org}/dashboards/{id}", "put-dashboard", "Replace what a dashboard shows", s.putDashboard)
	remove(r, "/orgs/{org}/dashboards/{id}", "delete-dashboard", "Delete a dashboard and its links",
		doByID[InDashboard](s.Dashboards.Delete))
	get(r, "/orgs/{org}/dashboards/{id}/data", "export-panel", "Export what a panel shows as CSV for a spreadsheet", s.exportPanel)
	single(r, "/orgs/{org}/dashboards/{id}/sharing", "get-dashboard-sharing", "Show who sees a dashboard", s.getSharing)
	replace(r, "/orgs/{org}/dashboards/{id}/sharing", "share-dashboard", "Set who sees a dashboard", s.shareDashboard)
	get(r, "/orgs/{org}/dashboards/{id}/links", "list-dashboard-links", "List the read-only links of a dashboard",
		byID[InDashboard](s.Dashboards.Links, listOf(dashboardLinkOf)))
	create(r, "/orgs/{org}/dashboards/{id}/links", "create-dashboard-link", "Create a read-only link; its address is shown once", s.createDashboardLink)
	remove(r, "/orgs/{org}/dashboards/{id}/links/{link}", "revoke-dashboard-link", "Revoke a read-only link", s.revokeDashboardLink)
}

// DashboardDefinition is what a dashboard shows, and the content of an exported file.
type DashboardDefinition dashboard.Definition

// DashboardSharing says who sees a dashboard.
type DashboardSharing dashboard.Sharing

// Dashboard is a dashboard as the caller sees it: without the sources that name only other people's devices.
type Dashboard struct {
	ID         string              `json:"id"`
	Definition DashboardDefinition `json:"definition"`
	Sharing    DashboardSharing    `json:"sharing"`
	Editable   bool                `json:"editable" doc:"The caller may change it."`
	URL        string              `json:"url" doc:"Its page in the console."`
	Warnings   []string            `json:"warnings,omitempty" doc:"After a change: what its panels cannot show as things are."`
}

// NewDashboard is a definition, with who sees it.
type NewDashboard struct {
	DashboardDefinition
	Sharing *DashboardSharing `json:"sharing,omitempty" doc:"Default: private for a person, and org for an API key."`
}

// InDashboard names a dashboard.
type InDashboard struct {
	InOrg
	ID string `path:"id" maxLength:"40"`
}

func (in InDashboard) id() string { return in.ID }

func (s *server) dashboardOf(in InOrg, d dashboard.Dashboard) Dashboard {
	page := s.Dashboards.URL() + "/dashboards/one?" + url.Values{"org": {in.Org}, "id": {d.ID}}.Encode()
	return Dashboard{ID: d.ID, Definition: DashboardDefinition(d.Definition), Sharing: DashboardSharing(d.Sharing), Editable: d.Editable, URL: page}
}

// savedDashboard adds the warnings to a dashboard that was just stored.
func (s *server) savedDashboard(ctx context.Context, actor iam.Actor, in InOrg, d dashboard.Dashboard) Dashboard {
	x := s.dashboardOf(in, d)
	warnings, err := s.Dashboards.Warnings(ctx, actor, in.org(), d.Definition)
	if err != nil { // the change is made, so the answer must not be an error
		warnings = []string{"its panels could not be checked; open it to see whether they have data"}
	}
	x.Warnings = warnings
	return x
}

func (s *server) listDashboards(ctx context.Context, actor iam.Actor, in *InOrg) (*body[list[Dashboard]], error) {
	all, err := s.Dashboards.List(ctx, actor, in.org())
	return replyPage(all, "", err, func(d dashboard.Dashboard) Dashboard { return s.dashboardOf(*in, d) })
}

func (s *server) createDashboard(ctx context.Context, actor iam.Actor, in *inOrgBody[NewDashboard]) (*created[Dashboard], error) {
	sharing := dashboard.Sharing(valueOr(in.Body.Sharing, DashboardSharing{}))
	d, err := s.Dashboards.Create(ctx, actor, in.org(), dashboard.Definition(in.Body.DashboardDefinition), sharing)
	if err != nil {
		return nil, err
	}
	return &created[Dashboard]{Location: base + "/orgs/" + in.Org + "/dashboards/" + d.ID, Body: s.savedDashboard(ctx, actor, in.InOrg, d)}, nil
}

func (s *server) getDashboard(ctx context.Context, actor iam.Actor, in *InDashboard) (*body[Dashboard], error) {
	d, err := s.Dashboards.Get(ctx, actor, in.org(), in.ID)
	if err != nil {
		return nil, err
	}
	return &body[Dashboard]{Body: s.dashboardOf(in.InOrg, d)}, nil
}

func (s *server) putDashboard(ctx context.Context, actor iam.Actor, in *struct {
	InDashboard
	Body DashboardDefinition
}) (*body[Dashboard], error) {
	d, err := s.Dashboards.Update(ctx, actor, in.org(), in.ID, 0, func(d *dashboard.Dashboard) error {
		d.Definition = dashboard.Definition(in.Body)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &body[Dashboard]{Body: s.savedDashboard(ctx, actor, in.InOrg, d)}, nil
}

func (s *server) getSharing(ctx context.Context, actor iam.Actor, in *InDashboard) (*body[DashboardSharing], error) {
	d, err := s.getDashboard(ctx, actor, in)
	if err != nil {
		return nil, err
	}
	return &body[DashboardSharing]{Body: d.Body.Sharing}, nil
}

func (s *server) shareDashboard(ctx context.Context, actor iam.Actor, in *struct {
	InDashboard
	Body DashboardSharing
}) (*body[Dashboard], error) {
	d, err := s.Dashboards.Update(ctx, actor, in.org(), in.ID, 0, func(d *dashboard.Dashboard) error {
		d.Sharing = dashboard.Sharing(in.Body)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &body[Dashboard]{Body: s.dashboardOf(in.InOrg, d)}, nil
}

// DashboardLinkTerms say what a read-only link shows, and for how long.
type DashboardLinkTerms struct {
	Name    string    `json:"name,omitempty" doc:"Who or what it is for."`
	Group   string    `json:"group,omitempty" minLength:"1" doc:"Show only the devices of this group."`
	Device  string    `json:"device,omitempty" minLength:"1" doc:"Show a dashboard for a type for this device only."`
	Expires time.Time `json:"expires,omitzero" required:"false" doc:"Within 366 days. Default: in 30 days."`
	Embed   string    `json:"embed,omitempty" doc:"Up to 10 sites that may show it in a frame, as https://HOST[:PORT], with spaces between them."`
}

// DashboardLink shows one dashboard to whoever has its address, with the present rights of its maker.
type DashboardLink struct {
	ID      string    `json:"id"`
	Name    string    `json:"name,omitempty"`
	Group   string    `json:"group,omitempty"`
	Device  string    `json:"device,omitempty"`
	Embed   string    `json:"embed,omitempty" doc:"The sites that may show it in a frame, with spaces between them."`
	Maker   string    `json:"maker"`
	Within  []string  `json:"within,omitempty" doc:"It shows only devices of these groups, which its maker had."`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	Problem string    `json:"problem,omitempty" doc:"Why it does not open, and what helps; absent: it opens."`
	URL     string    `json:"url,omitempty" doc:"Only when it is created."`
}

func dashboardLinkOf(l dashboard.Link) DashboardLink {
	return DashboardLink{ID: l.ID, Name: l.Name, Group: l.Group, Device: l.Device, Embed: l.Embed, Within: l.Within(),
		Maker: l.Maker.String(), Created: l.Created, Expires: l.Expires, Problem: l.Problem}
}

func (s *server) createDashboardLink(ctx context.Context, actor iam.Actor, in *struct {
	InDashboard
	Body DashboardLinkTerms
}) (*body[DashboardLink], error) {
	terms := dashboard.LinkTerms{Name: in.Body.Name, Group: in.Body.Group, Device: in.Body.Device, Embed: in.Body.Embed}
	if !in.Body.Expires.IsZero() {
		terms.Life = time.Until(in.Body.Expires)
	}
	l, token, err := s.Dashboards.CreateLink(ctx, actor, in.org(), in.ID, terms)
	if err != nil {
		return nil, err
	}
	x := dashboardLinkOf(l)
	x.URL = s.Dashboards.LinkURL(in.org(), token)
	return &body[DashboardLink]{Body: x}, nil
}

func (s *server) revokeDashboardLink(ctx context.Context, actor iam.Actor, in *struct {
	InDashboard
	Link string `path:"link" maxLength:"40"`
}) error {
	return s.Dashboards.RevokeLink(ctx, actor, in.org(), in.ID, in.Link)
}
