package console

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/web/manual"
)

// maxHits is how many results of each kind a search shows.
const maxHits = 6

// A searchPage shows the matches for some words that the person may see. assets/search.js shows it in a dialog.
type searchPage struct {
	frame
	Query  string
	Groups []hitGroup
}

// A hitGroup is the results of one kind.
type hitGroup struct {
	Title   string
	Hits    []hit
	All     string // the address of the whole list
	More    bool   // that has more matches
	Problem string // why this kind could not be searched
}

type hit struct{ Words, Detail, Address string }

func (s *server) search(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	p := searchPage{frame: f, Query: safetext.Printable(strings.TrimSpace(r.FormValue("q")), 200)}
	if p.Query == "" {
		return s.render(w, r, http.StatusOK, "search.html", p)
	}
	for _, find := range []func(context.Context, iam.Actor, searchPage) (hitGroup, error){s.deviceHits, s.dashboardHits, pageHits, s.manualHits} {
		g, err := find(r.Context(), actor, p)
		if code := errs.CodeOf(err); code == errs.Invalid || code == errs.Exhausted {
			g.Problem = errs.Message(err)
		} else if optional(err) != nil {
			return err
		}
		if len(g.Hits) > maxHits {
			g.Hits, g.More = g.Hits[:maxHits], true
		}
		if len(g.Hits) > 0 || g.Problem != "" {
			p.Groups = append(p.Groups, g)
		}
	}
	return s.render(w, r, http.StatusOK, "search.html", p)
}

func (s *server) deviceHits(ctx context.Context, actor iam.Actor, p searchPage) (hitGroup, error) {
	g := hitGroup{Title: "Devices", All: pageOf("/devices", p.Org.ID, "search", p.Query)}
	if !p.Offers("/devices") {
		return g, nil
	}
	found, err := s.Inventory.Find(ctx, actor, p.Org.ID, inventory.Query{Filter: inventory.Filter{Search: p.Query}, Page: iam.Page{Limit: maxHits + 1}})
	for _, d := range found.Rows {
		g.Hits = append(g.Hits, hit{p.DeviceName(d.Type + ":" + d.ID), d.Type, pageOf("/devices/one", p.Org.ID, "type", d.Type, "id", d.ID)})
	}
	return g, err
}

func (s *server) dashboardHits(ctx context.Context, actor iam.Actor, p searchPage) (hitGroup, error) {
	g := hitGroup{Title: "Dashboards", All: pageOf("/dashboards", p.Org.ID)}
	if !p.Offers("/dashboards") {
		return g, nil
	}
	all, err := s.Dashboards.List(ctx, actor, p.Org.ID)
	for _, d := range all {
		if manual.HasWords(d.Definition.Name, p.Query) {
			g.Hits = append(g.Hits, hit{Words: d.Definition.Name, Address: pageOf("/dashboards/one", p.Org.ID, "id", d.ID)})
		}
	}
	return g, err
}

// pageKeywords are other words by which people look for a page.
var pageKeywords = map[string]string{
	"/account":         "password passkey 2fa",
	"/alarms":          "rule threshold mute escalation",
	"/automations":     "schedule scheduler cron timer reports",
	"/contacts":        "email e-mail recipients notifications webhooks sms telegram pagerduty slack",
	"/artifacts":       "artifacts upload",
	"/devices/types":   "computed channels formula labels units decoder schema",
	"/members":         "invite customer user",
	"/refusals":        "refused cannot connect errors",
	"/rollouts":        "firmware update ota",
	"/routes":          "postgresql kafka influxdb s3 database export",
	"/server/mail":     "email e-mail smtp",
	"/server/networks": "private address database allow lan",
	"/settings":        "logo colour brand export",
}

func pageHits(_ context.Context, _ iam.Actor, p searchPage) (hitGroup, error) {
	g := hitGroup{Title: "Pages"}
	var related []hit // they follow the pages that have the words in their own name
	own := navSection{Links: []tab{{Words: "Your account", Address: "/account"}}}
	for _, section := range append([]navSection{own}, p.Nav...) {
		for _, link := range section.Links {
			path, _, _ := strings.Cut(link.Address, "?")
			found := hit{link.Words, section.Words, link.Address}
			if manual.HasWords(link.Words, p.Query) {
				g.Hits = append(g.Hits, found)
			} else if manual.HasWords(section.Words+" "+link.Words+" "+pageKeywords[path], p.Query) {
				related = append(related, found)
			}
		}
	}
	g.Hits = append(g.Hits, related...)
	return g, nil
}

func (s *server) manualHits(_ context.Context, _ iam.Actor, p searchPage) (hitGroup, error) {
	g := hitGroup{Title: "Manual", All: "/manual/search?q=" + url.QueryEscape(p.Query)}
	results, err := s.findInManual(p.Query)
	for _, r := range results {
		g.Hits = append(g.Hits, hit{r.Title, r.Heading, r.Address})
	}
	return g, err
}
