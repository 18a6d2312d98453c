package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
)

// A rulePreview says what to expect of the rule in a form.
type rulePreview struct {
	Alarms string // how often it would have fired, or why that is not known
	alarm.Audience
	Named bool // the rule names somebody to notify
}

// previewRule answers a form that is being filled in. The page has nothing but the preview.
func (s *server) previewRule(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	var p alarmsPage
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	p.SendsMail = s.registry.People.SendsMail()
	p.Preview = s.previewOf(r, actor, p.Org, alarm.Rule{})
	return s.render(w, r, http.StatusOK, "alarms.html", p)
}

// previewOf previews the posted rule, or else the given one. The form works without a preview, so an error is only shown.
func (s *server) previewOf(r *http.Request, actor iam.Actor, org records.Org, rule alarm.Rule) rulePreview {
	var err error
	if r.PostForm.Has("channel") {
		rule, err = s.postedRule(r, actor, org)
	}
	named := len(rule.Notify)+len(rule.Escalate) > 0
	audience, failure := s.audienceOf(r.Context(), actor, org.ID, rule)
	if err != nil {
		return rulePreview{noPreview(err), audience, named}
	}
	if optional(failure) != nil {
		return rulePreview{noPreview(failure), audience, named}
	}
	if rule.Channel == "" || !rule.HasCondition() {
		return rulePreview{"Choose a channel and a value to see how often the rule would have fired in the last week.", audience, named}
	}
	rule.Policy = alarm.Policy{Hours: rule.Hours} // its addresses may be no contacts yet
	preview, err := s.Alarms.Preview(r.Context(), actor, org.ID, rule)
	if err != nil {
		return rulePreview{noPreview(err), audience, named}
	}
	return rulePreview{describePreview(preview), audience, named}
}

// audienceOf returns whom a rule would notify, including the addresses that become contacts when it is saved.
func (s *server) audienceOf(ctx context.Context, actor iam.Actor, org auth.OrgID, rule alarm.Rule) (alarm.Audience, error) {
	audience, err := s.Alarms.AudienceOf(ctx, actor, org, rule)
	if err != nil {
		return audience, err
	}
	book, err := s.addressBook(ctx, actor, org)
	if added := book.newAddresses(rule.Policy); len(added) > 0 {
		audience.Told = append(added, audience.Told...)
		audience.Warning = "unless it is a member's, a new address first gets an e-mail that asks to confirm it"
		if !s.registry.People.SendsMail() {
			audience.Warning = "this server sends no e-mail until its administrator sets up a mail server"
		}
	}
	return audience, err
}

func noPreview(err error) string {
	reason := cmp.Or(errs.Message(err), "the history cannot be read now")
	return "There is no preview: " + reason
}

func describePreview(p alarm.Preview) string {
	if p.Warning != "" {
		return p.Warning
	}
	if p.Sources == 0 && !p.Partial {
		return "There are no readings from the last week to try the rule on."
	}
	text := fmt.Sprintf("In the last week, it would have fired %d times", p.Alarms)
	switch p.Alarms {
	case 0:
		text = "In the last week, it would not have fired"
	case 1:
		text = "In the last week, it would have fired once"
	}
	if p.Sources > 1 && p.Alarms > 0 {
		text += fmt.Sprintf(", for %d of %d devices", p.Alarmed, p.Sources)
	}
	if p.Partial {
		return text + fmt.Sprintf(". That is from a part of the readings only (devices tried: %d), so expect more.", p.Sources)
	}
	if age := time.Since(p.Oldest); age < alarm.PreviewPeriod-24*time.Hour {
		return text + fmt.Sprintf(". The readings cover only %d of its 7 days.", int(age.Hours()/24)+1)
	}
	return text + "."
}
