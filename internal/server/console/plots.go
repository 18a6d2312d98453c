package console

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	recorded "github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	plotSteps    = 600 // across a plot, at most
	plotsPerPage = 12
)

// charts are plots that share a time range: part "charts".
type charts struct {
	Org       auth.OrgID
	Plots     []tsdb.Name
	Dashboard string // that they can be removed from; "": they can be added to one
	Pages     pager
}

// pageOfCharts returns the page of channels that the request asks for.
func pageOfCharts(r *http.Request, org auth.OrgID, all []history.Channel) charts {
	from, _ := strconv.Atoi(r.URL.Query().Get("after"))
	from, next := min(max(from, 0), len(all)), ""
	if all = all[from:]; len(all) > plotsPerPage {
		all, next = all[:plotsPerPage], strconv.Itoa(from+plotsPerPage)
	}
	c := charts{Org: org, Pages: pageAfter(r, next)}
	for _, x := range all {
		c.Plots = append(c.Plots, x.Name)
	}
	return c
}

// deviceHistory plots every channel of a device.
func (s *server) deviceHistory(r *http.Request, actor iam.Actor, p *devicePage) error {
	reader, err := s.history.Reader(r.Context(), actor, p.Org.ID)
	if err != nil {
		return err
	}
	all, err := reader.Channels(r.Context(), p.Device.Type+":"+p.Device.ID)
	p.Charts, p.Recording = pageOfCharts(r, p.Org.ID, all), reader.Enabled
	return err
}

// plotStep returns a round step for a period.
func plotStep(period time.Duration) time.Duration {
	for _, step := range []time.Duration{10 * time.Millisecond, time.Second, 10 * time.Second, time.Minute, 5 * time.Minute, time.Hour, 6 * time.Hour} {
		if period/step <= plotSteps {
			return step
		}
	}
	return 24 * time.Hour
}

// plotData answers with the columns of one plot: seconds, average, minimum and maximum.
func (s *server) plotData(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	ctx, q := r.Context(), r.URL.Query()
	org, err := s.org(r, actor, q.Get("org"))
	if err != nil {
		return err
	}
	reader, err := s.history.Reader(ctx, actor, org.ID)
	if err != nil {
		return err
	}
	c, err := reader.Channel(ctx, q.Get("device"), q.Get("channel"))
	if err != nil {
		return err
	}
	from, badFrom := time.Parse(time.RFC3339, q.Get("from"))
	to, badTo := time.Parse(time.RFC3339, q.Get("to"))
	if badFrom != nil || badTo != nil {
		return errs.E(errs.Invalid, "from and to must be times such as 2026-03-14T15:09:26Z")
	}
	zone := q.Get("zone")
	if _, err := tsdb.LoadZone(zone); err != nil {
		zone = "" // the browser knows a zone that we do not
	}
	points, err := c.Query(ctx, from, to, plotStep(to.Sub(from)), zone)
	if err != nil {
		return err
	}
	columns := [][]float64{{}, {}, {}, {}}
	for _, p := range points {
		for i, v := range []float64{float64(max(p.Time, from.UnixMilli())) / 1000, p.Mean(), p.Min, p.Max} {
			columns[i] = append(columns[i], v)
		}
	}
	units, err := reader.Units(ctx, c)
	if err != nil {
		return err
	}
	answer := map[string]any{"columns": columns, "unit": units[c.Name]}
	if last, err := c.Last(ctx); err != nil {
		return err
	} else if last != nil && last.Text != "" {
		answer["last"] = recorded.PlainText(last.Text)
	} else if last != nil {
		answer["last"] = last.Sum
		answer["digits"] = recorded.FormatNumber(last.Sum, last.Residue)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // fails only if the browser has gone
	return nil
}

// A dashboardsPage shows one of a person's dashboards, or all channels to choose from.
type dashboardsPage struct {
	frame
	said
	Tabs      []tab
	Search    string
	Charts    charts
	Recording bool
}

func (s *server) dashboards(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showDashboards(w, r, actor, dashboardsPage{said: newSaid(r), Search: r.URL.Query().Get("q")})
}

func (s *server) showDashboards(w http.ResponseWriter, r *http.Request, actor iam.Actor, p dashboardsPage) (err error) {
	ctx := r.Context()
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	reader, err := s.history.Reader(ctx, actor, p.Org.ID)
	if err != nil {
		return err
	}
	own, err := s.history.Dashboards(ctx, actor, p.Org.ID)
	if err != nil {
		return err
	}
	p.Recording, p.Tabs = reader.Enabled, []tab{{"All channels", pageOf("/dashboards", p.Org.ID), true}}
	for _, d := range own {
		here := d.Name == r.URL.Query().Get("name")
		if p.Tabs = append(p.Tabs, tab{d.Name, pageOf("/dashboards", p.Org.ID, "name", d.Name), here}); here {
			p.Tabs[0].Here, p.Charts = false, charts{Org: p.Org.ID, Plots: d.Plots, Dashboard: d.Name}
		}
	}
	if p.Tabs[0].Here {
		all, err := reader.Channels(ctx, "")
		if err != nil {
			return err
		}
		p.Charts = pageOfCharts(r, p.Org.ID, slices.DeleteFunc(all, func(c history.Channel) bool {
			return !strings.Contains(strings.ToLower(c.Source+" "+c.Channel), strings.ToLower(p.Search))
		}))
	}
	s.render(w, r, p.status(), "dashboards.html", p)
	return nil
}

func (s *server) changeDashboard(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	org, err := s.org(r, actor, r.PostFormValue("org"))
	if err != nil {
		return err
	}
	name := strings.TrimSpace(r.PostFormValue("name"))
	if do := r.PostFormValue("do"); do == "enable" {
		_, err = s.history.Configure(r.Context(), actor, org.ID, history.Change{Enabled: new(true)})
	} else {
		err = s.history.Pin(r.Context(), actor, org.ID, name, tsdb.Name{Source: r.PostFormValue("device"), Channel: r.PostFormValue("channel")}, do == "add")
	}
	if err != nil {
		var p dashboardsPage
		if err := p.refused(err); err != nil {
			return err
		}
		return s.showDashboards(w, r, actor, p)
	}
	http.Redirect(w, r, pageOf("/dashboards", org.ID, "name", name, "done", "saved"), http.StatusSeeOther)
	return nil
}
