package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
)

const (
	alarmsPerPage = 50
	// maxDeviceAlarms bounds the alarms on the page of a device.
	maxDeviceAlarms = 100
	acknowledgeTime = 15 * time.Second
	// alarmPages starts the path of one alarm, to which notifications link.
	alarmPages = "/alarms/"
)

// An alarmsPage lists alarms and their rules, and creates rules. Or it shows one alarm.
type alarmsPage struct {
	frame
	said
	ruleForm
	Linked bool   // a link has filled in some of the new rule
	One    bool   // it shows one alarm
	Self   string // its address, for refreshing
	After  string // where its page of the list starts
	OfRule string // the rule whose alarms it lists; "": all
	Alarms []alarm.Detail
	Pages  pager
	CSV    csvForm
	Rules  []alarm.Rule

	Unfinished        alarm.Acknowledgement // fills in the form, to go on with it
	UnfinishedDevices string

	Mutes         []alarm.Mute
	Mine          *subscriptionForm    // only for somebody who is limited to groups
	Notifications []alarm.Notification // of the one alarm
}

// acknowledgedDevices is the field that narrows down "Acknowledge all".
var acknowledgedDevices = deviceField{Name: "only_devices", Devices: maxNamed, Groups: 1, Type: true, All: true}

// AcknowledgedDevices returns that field.
func (p alarmsPage) AcknowledgedDevices() input {
	return acknowledgedDevices.optional("Devices", p.UnfinishedDevices, allDevices)
}

// ReachesNobody reports whether there are rules, and none of them has an audience.
func (p alarmsPage) ReachesNobody() bool {
	reaches := func(rule alarm.Rule) bool { return len(rule.Audience.Told) > 0 }
	return p.MayForAll("alert:read") && len(p.Rules) > 0 && !slices.ContainsFunc(p.Rules, reaches)
}

// Delivered reports whether any message about the one alarm has arrived.
func (p alarmsPage) Delivered() bool {
	return slices.ContainsFunc(p.Notifications, func(n alarm.Notification) bool { return n.State == alert.Delivered })
}

func (s *server) showAlarms(w http.ResponseWriter, r *http.Request, actor iam.Actor, p alarmsPage) (err error) {
	ctx, after := r.Context(), r.URL.Query().Get("after")
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	p.OfRule = r.URL.Query().Get("of")
	alarms, next, err := s.Alarms.List(ctx, actor, p.Org.ID, alarm.Filter{Cleared: true, Rule: p.OfRule}, iam.Page{Limit: alarmsPerPage, After: after})
	if err != nil {
		return err
	}
	p.Alarms = s.alarmDetails(ctx, actor, p.Org.ID, alarms)
	p.Self, p.After = pageOf("/alarms", p.Org.ID, "after", after, "of", p.OfRule), after
	p.Pages = pagerOf(after, next, "/alarms", p.Org.ID, "of", p.OfRule)
	p.CSV = newCSVForm(r, "/alarms.csv", p.Org.ID, only(r.URL.Query(), "of"), "The alarms on all pages of this list.")
	if r.Header.Get("HX-Request") != "" { // a refresh uses only the alarms
		return s.render(w, r, p.status(), "alarms.html", p)
	}
	if p.Rules, err = s.Alarms.Rules(ctx, actor, p.Org.ID); err != nil {
		return err
	}
	linked := linkedRule(r.URL.Query())
	p.Linked = linked.Channel+linked.Source+linked.Group+linked.Type != ""
	if p.ruleForm, err = s.ruleForm(r, actor, p.frame, linked); err != nil {
		return err
	}
	if p.Mutes, err = s.Alarms.Mutes(ctx, actor, p.Org.ID); err != nil {
		return err
	}
	if !p.MayForAll("alert:read") {
		if p.Mine, err = s.ownSubscription(ctx, actor, p.frame); err != nil {
			return err
		}
	}
	return s.render(w, r, p.status(), "alarms.html", p)
}

func (s *server) oneAlarm(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	p := alarmsPage{frame: f, said: newSaid(r), One: true}
	a, err := s.Alarms.Get(r.Context(), actor, p.Org.ID, r.PathValue("id"))
	if err != nil {
		return err
	}
	p.Alarms = s.alarmDetails(r.Context(), actor, p.Org.ID, []alarm.Alarm{a})
	if p.Notifications, err = s.Alarms.Notifications(r.Context(), actor, p.Org.ID, a.ID); err != nil {
		return err
	}
	p.Self = pageOf(alarmPages+a.ID, p.Org.ID)
	return s.render(w, r, p.status(), "alarms.html", p)
}

func (s *server) changeAlarms(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	r = collectWarnings(r)
	ctx := r.Context()
	back := pageOf("/alarms", org.ID, "done", "saved")
	switch r.PostFormValue("do") {
	case "acknowledge":
		var a alarm.Alarm
		a, err = s.Alarms.Acknowledge(ctx, actor, org.ID, r.PostFormValue("id"), r.PostFormValue("comment"))
		if r.PostFormValue("one") != "" {
			back = pageOf(alarmPages+a.ID, org.ID, "done", "saved")
		} else if r.PostFormValue("device") != "" {
			typ, id, _ := strings.Cut(a.Source, ":")
			back = pageOf("/devices/one", org.ID, "type", typ, "id", id)
		} else if after := r.PostFormValue("after"); after != "" {
			back = pageOf("/alarms", org.ID, "after", after, "done", "saved")
		}
	case "acknowledge-all":
		return s.acknowledgeAlarms(w, r, actor, org)
	case "preview":
		return s.previewRule(w, r, actor)
	case "delete":
		back, err = pageOf("/alarms", org.ID, "done", "deleted"), s.Alarms.Delete(ctx, actor, org.ID, r.PostFormValue("rule"))
	default:
		var rule alarm.Rule
		rule, err = s.createRule(r, actor, org)
		back = afterSaving(org.ID, rule)
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showAlarms, alarmsPage{})
	}
	return s.warnAndRedirect(w, r, actor, back)
}

// acknowledgeAlarms acknowledges as many alarms of a rule as one request has time for, and says how far it came.
func (s *server) acknowledgeAlarms(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	only, err := s.deviceFinder(actor, org).read(r.Context(), acknowledgedDevices, posted(r, acknowledgedDevices.Name), deviceChoice{})
	if err != nil {
		return showRefusal(w, r, actor, err, s.showAlarms, alarmsPage{})
	}
	chosen := selector.Selector{Devices: records.SplitNames(only.Devices), Type: cmp.Or(only.Type, posted(r, "only_type")),
		Group: cmp.Or(only.Group(), posted(r, "only_group")), Where: r.PostFormValue("only_where")}
	x := alarm.Acknowledgement{Rule: r.PostFormValue("rule"), Devices: chosen, Comment: r.PostFormValue("comment")}
	var total int64
	for began := time.Now(); time.Since(began) < acknowledgeTime; {
		count, next, err := s.Alarms.AcknowledgeAll(r.Context(), actor, org.ID, x)
		if err != nil {
			return showRefusal(w, r, actor, err, s.showAlarms, alarmsPage{})
		}
		total += count
		x.After = next
		if next == "" {
			break
		}
	}
	p := alarmsPage{said: said{Done: fmt.Sprintf("Alarms acknowledged: %d.", total)}}
	if x.After != "" {
		p.Done += " There was no time for the rest; choose Acknowledge all again."
		p.Unfinished, p.UnfinishedDevices = x, posted(r, acknowledgedDevices.Name)
	}
	return s.showAlarms(w, r, actor, p)
}

// alarmDetails explains alarms. They are shown even if the history cannot be read.
func (s *server) alarmDetails(ctx context.Context, actor iam.Actor, org auth.OrgID, alarms []alarm.Alarm) []alarm.Detail {
	details, err := s.Alarms.Details(ctx, actor, org, alarms...)
	if err != nil {
		s.log.ErrorContext(ctx, "read the values of alarms", "org", org, "err", err)
	}
	return details
}

// A sourceLink names the device or the topic of an alarm.
type sourceLink struct {
	Name    string
	Address string // "": it has no page
}

// SourceLink returns the link to an alarm's source.
func (f frame) SourceLink(source string) sourceLink {
	typ, id, _ := strings.Cut(source, ":")
	if auth.CheckName("type", typ) != nil || auth.CheckDeviceID("id", id) != nil || !f.May("device:read") {
		return sourceLink{Name: source}
	}
	return sourceLink{f.DeviceName(source), pageOf("/devices/one", f.Org.ID, "type", typ, "id", id)}
}
