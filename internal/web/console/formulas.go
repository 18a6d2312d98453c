package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/device/jsonata"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	recorded "github.com/keepmq/keepmq/internal/telemetry/reading"
)

const formulaPath = "/devices/types/formula"

// A formulaPage edits and tries the formula of one channel.
type formulaPage struct {
	frame
	said
	Type, Channel string
	Saved         bool // the channel has a formula
	Form          []input
	Past          []input
	Editing       string // the channel whose formula the form was opened with
	Trial         *history.FormulaTrial
	Doubts        []string
	Backfill      *history.Backfill
}

func (s *server) formula(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showFormula(w, r, actor, formulaPage{said: newSaid(r)})
}

func (s *server) showFormula(w http.ResponseWriter, r *http.Request, actor iam.Actor, p formulaPage) (err error) {
	ctx := r.Context()
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	p.Type, p.Channel = r.FormValue("type"), strings.TrimSpace(r.FormValue("channel"))
	displays, err := s.History.TypeDisplays(ctx, actor, p.Org.ID, p.Type)
	if err != nil {
		return err
	}
	d := displays[p.Channel]
	p.Saved = d.Formula != nil
	p.Editing = p.Channel
	if r.PostForm.Has("editing") && p.Done == "" {
		p.Editing = r.PostFormValue("editing")
	}
	f := *cmp.Or(d.Formula, &recorded.Formula{})
	if r.PostForm.Has("formula") {
		f, d.Unit = postedFormula(r), posted(r, "unit")
	}
	device, err := s.deviceToTry(r, actor, p.Org.ID, p.Type)
	if err != nil {
		return err
	}
	p.Form = []input{
		{Name: "channel", Label: "Channel", Value: p.Channel, Hint: "The name of the computed channel", Max: recorded.MaxName},
		{Name: "formula", Label: "Formula", Type: "area", Value: f.Text, Max: jsonata.MaxLength,
			Hint: "It can use channels, metadata.NAME, $previous(CHANNEL), $since(CHANNEL) in seconds, and $distance(LAT, LON, LAT, LON) in metres."},
		{Name: "unit", Label: "Unit", Value: d.Unit, Max: history.MaxUnit, Optional: true},
		{Name: "max_age", Label: "Oldest input", Value: f.MaxAge, Optional: true,
			Hint: "A time in s, min or h. Without it, four of a channel's stated intervals, or else from 20 min on, by its rhythm."},
		{Name: "device", Label: "Device to try it on", Value: device, Optional: true},
	}
	if units := cmp.Or(d.Formula, &recorded.Formula{}).Units; len(units) > 0 {
		p.Form = slices.Insert(p.Form, 2, input{Name: "formula_units", Label: "Units in the formula", Optional: true,
			Value: cmp.Or(posted(r, "formula_units"), formula.FormatUnits(units)),
			Hint:  "The formula's numbers are in these units, whichever the channels have."})
	}
	if p.Saved {
		p.Form = append(p.Form, pastInput(r))
	} else {
		p.Form = append(p.Form, input{Name: "take_over", Label: "If the channel has readings already", Value: r.PostFormValue("take_over"), Optional: true,
			Choices: []choice{{"", "Do not save"}, {"yes", "Take it over, and leave out what devices send"}}})
	}
	p.Past = []input{
		{Name: "since", Label: "How far back", Type: "duration", Value: "30 days"},
		{Name: "stored", Label: "Values that it has already", Choices: []choice{{"keep", "Keep them"}, {"replace", "Compute them anew"}},
			Hint: "If you keep them, a running total goes on from imported values."},
	}
	if r.PostFormValue("stored") == "replace" {
		p.Past[1].Choices = append(p.Past[1].Choices, choice{"delete", "Delete them, and compute them anew"})
	}
	jobs, err := s.History.Backfills(ctx, actor, p.Org.ID, p.Type)
	if optional(err) != nil {
		return err
	}
	if i := slices.IndexFunc(jobs, func(job history.Backfill) bool { return job.Channel == p.Channel }); i >= 0 {
		p.Backfill = &jobs[i]
	}
	return s.render(w, r, p.status(), "formula.html", p)
}

// deviceToTry returns the device that was entered, or else the type's first.
func (s *server) deviceToTry(r *http.Request, actor iam.Actor, org auth.OrgID, typ string) (string, error) {
	if device := posted(r, "device"); device != "" {
		return device, nil
	}
	q := inventory.Query{Page: iam.Page{Limit: 1}}
	q.Type = typ
	found, err := s.Inventory.Find(r.Context(), actor, org, q)
	if len(found.Rows) == 0 {
		return "", optional(err)
	}
	return found.Rows[0].ID, nil
}

func postedFormula(r *http.Request) recorded.Formula {
	return recorded.Formula{Text: strings.ReplaceAll(posted(r, "formula"), "\r\n", "\n"), MaxAge: posted(r, "max_age")}
}

func (s *server) changeFormula(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	ctx, doubts := warning.Collect(r.Context())
	r = r.WithContext(ctx)
	typ, channel := r.PostFormValue("type"), posted(r, "channel")
	var p formulaPage
	outcome := "saved"
	switch r.PostFormValue("do") {
	case "try":
		var trial history.FormulaTrial
		draft := history.Display{Unit: posted(r, "unit"), Formula: new(postedFormula(r))}
		trial, err = s.History.TryFormula(ctx, actor, f.Org.ID, typ, channel, draft, posted(r, "device"))
		p.Trial = &trial
	case "past":
		outcome = "" // the job shows its state
		err = s.startBackfill(r, actor, f.Org.ID)
	default:
		err = s.saveFormula(r, actor, f.Org.ID)
		p.Done = done["saved"]
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showFormula, formulaPage{})
	}
	p.Doubts = doubts.Texts()
	if p.Trial != nil || len(p.Doubts) > 0 {
		return s.showFormula(w, r, actor, p)
	}
	return leadTo(w, r, formulaPath, f.Org.ID, outcome, "type", typ, "channel", channel)
}

// saveFormula removes the formula if the form has none. The channel's other settings stay.
func (s *server) saveFormula(r *http.Request, actor iam.Actor, org auth.OrgID) error {
	typ, channel := r.PostFormValue("type"), posted(r, "channel")
	displays, err := s.History.TypeDisplays(r.Context(), actor, org, typ)
	if err != nil {
		return err
	}
	d := displays[channel]
	adds := r.PostFormValue("editing") != channel
	if adds && d.Formula != nil {
		return errs.E(errs.Conflict, "channel has a formula already, so choose another name, or open that one from the type's channels")
	}
	d.Formula = new(postedFormula(r))
	if d.Formula.Units, err = formula.ParseUnits(posted(r, "formula_units")); err != nil {
		return err
	}
	if posted(r, "unit") != "" || !adds && r.PostForm.Has("unit") {
		d.Unit = posted(r, "unit")
	}
	if err := d.Check(); err != nil { // without the channel's name before it, so that it is shown at its field
		return err
	}
	past, err := postedPast(r)
	if err != nil {
		return err
	}
	stated := history.PastStatement{Past: past, TakeOver: r.PostFormValue("take_over") != ""}
	return s.History.SetTypeDisplaysWithPast(r.Context(), actor, org, typ, map[string]history.Display{channel: d}, stated)
}

func (s *server) startBackfill(r *http.Request, actor iam.Actor, org auth.OrgID) error {
	ago, err := typedDuration("since", posted(r, "since"))
	if err != nil {
		return err
	}
	typ, channel, since, stored := r.PostFormValue("type"), posted(r, "channel"), time.Now().Add(-ago), posted(r, "stored")
	if stored == "replace" {
		found, err := s.History.PreviewReplace(r.Context(), actor, org, typ, channel, since)
		if err != nil {
			return err
		}
		if found.Values > 0 || found.Partial {
			return errs.E(errs.Conflict, "this deletes %s, also imported ones; to go on, choose to delete them", found)
		}
	}
	_, err = s.History.StartBackfill(r.Context(), actor, org, typ, channel, since, stored == "replace" || stored == "delete")
	return err
}
