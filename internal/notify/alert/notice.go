package alert

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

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

var tones = map[Severity]chat.Tone{Low: chat.Info, Medium: chat.Warning, High: chat.Urgent}

// chatMessage writes an alert for a chat service.
func (s *Service) chatMessage(p payload) chat.Message {
	d := p.Data
	about := AboutRule(d.Rule)
	switch {
	case p.Type == typeTest:
		return chat.Message{Title: "Test from KeepMQ", Text: "Alerts and alarms will appear here.", Link: s.link("/contacts?org=" + string(d.Org))}
	case d.Alarm == nil && p.Type == typeResolved:
		return chat.Message{Title: "Resolved: " + about.Words + ": " + d.Subject, Text: d.Summary, Tone: chat.Good, Link: s.link(p.path())}
	case d.Alarm == nil:
		return chat.Message{
			Title: about.Words + ": " + d.Subject,
			Text:  d.Summary + " " + about.Advice,
			Tone:  tones[about.Severity],
			Link:  s.link(p.path()),
		}
	}
	return p.alarmChat()
}

var templateStates = map[string]string{typeOpened: "firing", typeResolved: "resolved", typeTest: "test"}

// addFields adds the fields that PagerDuty and templates need to a message.
func (p payload) addFields(m *chat.Message) {
	d := p.Data
	m.Key, m.Source, m.Resolved, m.Time = cmp.Or(d.ID, d.Subject), d.Subject, p.Type == typeResolved, p.Timestamp
	m.Fields = map[string]string{"state": templateStates[p.Type], "severity": string(SeverityOf(d.Rule)), "org": string(d.Org), "rule": d.Rule, "count": "1"}
	n := d.Alarm
	if n == nil {
		return
	}
	m.Key, m.Source, m.Time = string(d.Org)+"-"+n.ID, cmp.Or(n.Device, d.Subject), cmp.Or(n.Raised, p.Timestamp)
	maps.Copy(m.Fields, map[string]string{"rule": n.Rule, "device": n.Device, "channel": n.Channel, "unit": n.Unit,
		"value": cmp.Or(n.Text, string(n.Value)), "count": strconv.FormatInt(max(n.Count, 1), 10)})
	maps.Copy(m.Fields, map[string]string{"name": cmp.Or(n.shown.Name, n.Device), "groups": strings.Join(n.shown.Groups, ", "),
		"latest": n.shown.Now, "local_time": n.shown.local(p.raisedAt()), "escalated": strconv.FormatBool(p.isEscalation())})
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

// request returns the request that d posts. Unless d carries an event, p is the part of its body that the receiver may get.
func (s *Service) request(d Delivery, p payload, to chat.Destination, orgName string) (_ chat.Request, err error) {
	var m chat.Message
	switch {
	case d.Event() != "" && to.Format == Standard:
		return chat.Request{Body: d.body}, nil
	case to.Format == Standard:
		p.Routing = routing{}
		body, err := json.Marshal(p)
		return chat.Request{Body: string(body)}, err
	case d.Event() != "":
		if m, err = eventMessage(d.body); err != nil {
			return chat.Request{}, err
		}
	default:
		m = s.chatMessage(p)
		p.addFields(&m)
	}
	m.Footer = orgName + " (" + string(d.Org) + ")"
	return to.Write(m)
}
