package console

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/alarm"
	"github.com/keepmq/keepmq/internal/alert"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/registry"
)

const alarmsPerPage = 200

// An alarmsPage lists alarms and their rules, and creates rules.
type alarmsPage struct {
	frame
	said
	Alarms []alarm.Alarm
	Rules  []alarm.Rule
	Form   []input
}

func (s *server) alarmsPage(w http.ResponseWriter, r *http.Request, actor registry.Actor) error {
	return s.showAlarms(w, r, actor, alarmsPage{said: newSaid(r)})
}

func (s *server) showAlarms(w http.ResponseWriter, r *http.Request, actor registry.Actor, p alarmsPage) (err error) {
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	if p.Alarms, err = s.alarms.List(r.Context(), actor, p.Org.ID, true, alarmsPerPage); err != nil {
		return err
	}
	if p.Rules, err = s.alarms.Rules(r.Context(), actor, p.Org.ID); err != nil {
		return err
	}
	p.Form = []input{
		{Name: "name", Label: "Name", Max: 80},
		{Name: "channel", Label: "Channel", Hint: "A field of the events, such as celsius", Max: 200},
		{Name: "device", Label: "Device", Hint: "Leave empty for all devices", Max: 200, Optional: true},
		{Name: "severity", Label: "Severity", Choices: []choice{{"medium", "Medium"}, {"high", "High"}, {"low", "Low"}}},
		{Name: "above", Label: "Above", Optional: true},
		{Name: "below", Label: "Below", Hint: "Fill in both for a range", Optional: true},
		{Name: "rate", Label: "Or change per minute", Optional: true},
		{Name: "silent", Label: "Or silent for", Hint: "Such as 15m or 2h", Optional: true},
		{Name: "delay", Label: "Delay", Hint: "How long it must last, such as 10s", Optional: true},
		{Name: "hysteresis", Label: "Hysteresis", Hint: "How far it must come back to clear", Optional: true},
	}
	for i := range p.Form {
		p.Form[i].Value = r.PostFormValue(p.Form[i].Name)
	}
	s.render(w, r, p.status(), "alarms.html", p)
	return nil
}

func (s *server) changeAlarms(w http.ResponseWriter, r *http.Request, actor registry.Actor) error {
	ctx := r.Context()
	org, err := s.org(r, actor, r.PostFormValue("org"))
	if err != nil {
		return err
	}
	done := "saved"
	switch r.PostFormValue("do") {
	case "acknowledge":
		_, err = s.alarms.Acknowledge(ctx, actor, org.ID, r.PostFormValue("id"), r.PostFormValue("comment"))
	case "delete":
		done, err = "deleted", s.alarms.Delete(ctx, actor, org.ID, r.PostFormValue("rule"))
	default:
		var rule alarm.Rule
		if rule, err = postedRule(r); err == nil {
			_, err = s.alarms.Create(ctx, actor, org.ID, rule)
		}
	}
	if err != nil {
		var p alarmsPage
		if err := p.refused(err); err != nil {
			return err
		}
		return s.showAlarms(w, r, actor, p)
	}
	leadTo(w, r, "/alarms", org.ID, done)
	return nil
}

func postedRule(r *http.Request) (alarm.Rule, error) {
	var bad error
	text := func(field string) string { return strings.TrimSpace(r.PostFormValue(field)) }
	number := func(field string) *float64 {
		v, err := strconv.ParseFloat(text(field), 64)
		if err == nil {
			return &v
		}
		if text(field) != "" {
			bad = errs.E(errs.Invalid, "%s must be a number with a decimal point, such as 21.5", field)
		}
		return nil
	}
	duration := func(field string) time.Duration {
		d, err := time.ParseDuration(cmp.Or(strings.ReplaceAll(text(field), " ", ""), "0"))
		if err != nil || d%time.Second != 0 {
			bad = errs.E(errs.Invalid, "%s must be a time with a unit, such as 10s, 15m or 48h", field)
		}
		return d
	}
	rule := alarm.Rule{Name: text("name"), Channel: text("channel"), Source: text("device"), Severity: alert.Severity(text("severity")),
		Above: number("above"), Below: number("below"), Rate: number("rate"), Silent: duration("silent"), For: duration("delay"),
		Hysteresis: *cmp.Or(number("hysteresis"), new(0.0))}
	return rule, bad
}
