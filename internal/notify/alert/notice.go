package alert

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/chat"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// path returns the console's page for an alarm or a storm.
func (n AlarmNotice) path(org auth.OrgID) string {
	if n.Count > 0 {
		return "/alarms?org=" + string(org)
	}
	return "/alarms/" + n.ID + "?org=" + string(org)
}

// path returns the console's page that lists the alert.
func (p payload) path() string {
	if p.Type == typeResolved {
		return "/alerts?show=resolved&org=" + string(p.Data.Org)
	}
	return "/alerts?org=" + string(p.Data.Org)
}

// title returns the subject of the e-mail about an alert that is no alarm.
func (p payload) title() string {
	if p.Type == typeResolved {
		return "KeepMQ alert resolved: " + AboutRule(p.Data.Rule).Words
	}
	return "KeepMQ alert: " + AboutRule(p.Data.Rule).Words
}

// link returns the address of a page of the console, or "" if there is no console.
func (s *Service) link(path string) string {
	if s.Server == nil {
		return ""
	}
	return s.Server() + path
}

// readPayload returns the stored body of an alert's delivery, without the withheld details.
func (s *Service) readPayload(body string, withheld rbac.Set) (payload, error) {
	var p payload
	if err := json.Unmarshal([]byte(body), &p); err != nil {
		return p, fmt.Errorf("read delivery: %w", err)
	}
	p.Data.redact(withheld)
	if n := p.Data.Alarm; n != nil {
		n.URL = s.link(n.path(p.Data.Org))
	}
	return p, nil
}

func orgName(ctx context.Context, tx *store.Tx, org auth.OrgID) (name string, err error) {
	name, err = records.OrgName(ctx, tx, org)
	if err != nil {
		return "", fmt.Errorf("read organisation: %w", err)
	}
	return name, nil
}

// labelledReading returns the reading with its unit, or the name of its state.
func (n AlarmNotice) labelledReading() string {
	if n.StateName == "" && n.Value != "" && n.Unit != "" {
		return n.reading() + " " + n.Unit
	}
	return cmp.Or(n.StateName, n.reading())
}

// plainName matches the names of devices that cannot be taken for a host, a path or an e-mail address.
var plainName = regexp.MustCompile(`^[\w:-]+$`)

// deviceInLetter returns a device's name without invisible characters where that is safe, since people copy it.
func deviceInLetter(name string) string {
	if plainName.MatchString(name) {
		return name
	}
	return mailqueue.Said(name)
}

// alarmTitle names the rule, the device and the value, as in "Too warm on fridge:a, celsius 9.5".
func (p payload) alarmTitle() string {
	n := p.Data.Alarm
	if n.Count > 0 {
		return n.Rule + ", " + n.counted()
	}
	title := n.Rule + " on " + safetext.Chars(n.Device, 80)
	if n.reading() != "" {
		title += ", " + safetext.Chars(cmp.Or(n.Label, n.Channel), 40) + " " + safetext.Chars(n.labelledReading(), 40)
	}
	return title
}

// alarmLetter writes the e-mail about an alarm that was raised or has cleared.
func (p payload) alarmLetter(orgName string) mailqueue.Content {
	n := p.Data.Alarm
	subject, news := "KeepMQ alarm: ", "An alarm was raised"
	if p.Type == typeResolved {
		subject, news = "KeepMQ alarm cleared: ", "An alarm has cleared"
	}
	if n.Reason != "" {
		news += ", because " + n.Reason
	}
	c := mailqueue.Content{
		Subject: subject + chat.Inert(p.alarmTitle()),
		Text:    []string{news + "."},
		Button:  "Open the alarm",
		Link:    n.path(p.Data.Org),
	}
	add := func(name, value string) { c.Facts = append(c.Facts, mailqueue.Fact{Name: name, Value: value}) }
	add("Rule", mailqueue.Said(n.Rule))
	if n.Count > 0 {
		c.Text, c.Button = []string{n.stormNews(p.Type) + "."}, "Open the alarms"
	} else {
		add("Device", deviceInLetter(n.Device))
	}
	add("Condition", mailqueue.Said(cmp.Or(n.LabelledCondition, n.Condition)))
	switch {
	case n.Withheld:
		add("Reading", "requires the permission event:receive")
	case n.StateName != "":
		add("Reading", mailqueue.Said(n.StateName))
	case n.Text != "":
		add("Reading", mailqueue.Said(n.Text))
	case n.Value != "":
		add("Reading", strings.TrimSpace(string(n.Value)+" "+mailqueue.Said(n.Unit)))
	}
	add("Severity", string(SeverityOf(p.Data.Rule)))
	add("Organisation", mailqueue.Said(orgName)+" ("+string(p.Data.Org)+")")
	add("Time", p.Timestamp.UTC().Format("2006-01-02 15:04:05 UTC"))
	if p.Type != typeResolved && n.Count == 0 {
		c.After = []string{strings.TrimSpace(acknowledgeHint) + " " + n.ID + " --org " + string(p.Data.Org)}
	}
	return c
}

var tones = map[Severity]chat.Tone{Low: chat.Info, Medium: chat.Warning, High: chat.Urgent}

// chatMessage writes an alert for a chat service.
func (s *Service) chatMessage(p payload) chat.Message {
	d := p.Data
	about := AboutRule(d.Rule)
	switch {
	case p.Type == typeTest:
		return chat.Message{Title: "Test from KeepMQ", Text: "Alerts and alarms will appear here.", Link: s.link("/webhooks?org=" + string(d.Org))}
	case d.Alarm == nil && p.Type == typeResolved:
		return chat.Message{Title: "Resolved: " + about.Words + ": " + d.Subject, Text: d.Summary, Tone: chat.Good, Link: s.link(p.path())}
	case d.Alarm == nil:
		return chat.Message{
			Title: about.Words + ": " + d.Subject,
			Text:  d.Summary + " " + about.Advice,
			Tone:  tones[about.Severity],
			Link:  s.link(p.path()),
		}
	case p.Type == typeResolved:
		return chat.Message{Title: "Cleared: " + p.alarmTitle(), Text: d.Summary, Tone: chat.Good, Link: d.Alarm.URL}
	}
	text := strings.TrimSuffix(d.Summary, acknowledgeHint+d.Alarm.ID)
	return chat.Message{Title: "Alarm: " + p.alarmTitle(), Text: text, Tone: tones[about.Severity], Link: d.Alarm.URL}
}

// eventMessage writes an event for a chat service: its type, and the simple fields of its data.
func eventMessage(body string) (chat.Message, error) {
	var event struct {
		Type string
		Data map[string]any
	}
	decoder := json.NewDecoder(strings.NewReader(body))
	decoder.UseNumber()
	if err := decoder.Decode(&event); err != nil {
		return chat.Message{}, fmt.Errorf("read delivery: %w", err)
	}
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(event.Data)) {
		switch value := event.Data[name].(type) {
		case string, json.Number, bool:
			fields = append(fields, fmt.Sprintf("%s: %v", name, value))
		}
	}
	return chat.Message{Title: event.Type, Text: strings.Join(fields, ", ")}, nil
}

// request returns what d posts to h, without the withheld details.
func (s *Service) request(d Delivery, h Webhook, orgName string, withheld rbac.Set) (chat.Request, error) {
	var m chat.Message
	if d.Event() != "" {
		if h.Format == Standard {
			return chat.Request{Body: d.body}, nil
		}
		var err error
		if m, err = eventMessage(d.body); err != nil {
			return chat.Request{}, err
		}
	} else {
		p, err := s.readPayload(d.body, withheld)
		if err != nil {
			return chat.Request{}, err
		}
		if h.Format == Standard {
			body, err := json.Marshal(p)
			return chat.Request{Body: string(body)}, err
		}
		m = s.chatMessage(p)
	}
	m.Footer = orgName + " (" + string(d.Org) + ")"
	return chat.Format(h.Format).Write(m)
}
