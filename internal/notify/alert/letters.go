package alert

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/notify/chat"
)

const letterTime = "2006-01-02 15:04:05 UTC"

// letter writes the e-mail that tells r of p.
func (s *Service) letter(p payload, r *Recipient, orgName string) mailqueue.Content {
	sender := mailqueue.Said(cmp.Or(orgName, string(r.Org)))
	switch {
	case p.Type == typeConsent:
		return mailqueue.Content{
			Subject: "Confirm that you want notifications from " + sender,
			Text:    []string{sender + " would like to send alarms, alerts or reports to this address. Each has a link with which you can unsubscribe."},
			Button:  "Confirm this address",
			Link:    s.consentPath(confirmLink, &r.Contact),
			After:   []string{"If you do not want them, do nothing."},
		}
	case p.Type == typeTest:
		return mailqueue.Content{Subject: "KeepMQ test", Text: []string{"This is a test. Notifications from " + sender + " reach you at this address."}}
	case p.Data.Alarm != nil:
		c := p.alarmLetter(orgName)
		if r.Scoped() {
			c.After = nil // customers have no command line
		}
		return c
	case r.Origin == FromSubscription:
		p.Data.Ended = p.Type == typeResolved
		return listLetter([]data{p.Data}, orgName)
	}
	return mailqueue.Content{
		Subject: p.title() + " (" + orgName + ")",
		Text:    []string{p.Data.Summary}, // it may end in a command or the address of a status page, which must stay whole
		Facts: []mailqueue.Fact{
			{Name: "Alert", Value: p.Data.Rule},
			{Name: "About", Value: p.Data.Subject},
			{Name: "Organisation", Value: sender + " (" + string(r.Org) + ")"},
			{Name: "Time", Value: p.Timestamp.UTC().Format(letterTime)},
		},
		Button: "Open the alerts",
		Link:   p.path(),
	}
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

// alarmLetter writes the e-mail about an alarm that was raised or has cleared.
func (p payload) alarmLetter(orgName string) mailqueue.Content {
	n := p.Data.Alarm
	subject, news := "KeepMQ alarm: ", "An alarm was raised"
	if p.Type == typeResolved {
		subject, news = "KeepMQ alarm cleared: ", "An alarm has cleared"
	}
	if n.Escalated {
		subject, news = "KeepMQ alarm not acknowledged: ", "Nobody has acknowledged this alarm yet"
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
		c.Text, c.Button = []string{"This rule has raised " + n.counted() + ", besides any that you were told of one by one."}, "Open the alarms"
		if p.Type == typeResolved {
			c.Text[0] += " None of these is left."
		}
	} else {
		add("Device", deviceInLetter(n.Device))
	}
	var sample []string
	for _, device := range n.Devices {
		sample = append(sample, deviceInLetter(device))
	}
	if len(sample) > 0 {
		add("Among them", strings.Join(sample, ", "))
	}
	if n.acknowledgePath != "" {
		c.SecondButton, c.SecondLink = c.Button, c.Link
		c.Button, c.Link = "Acknowledge", n.acknowledgePath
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
	add("Time", cmp.Or(n.Raised, p.Timestamp).UTC().Format(letterTime))
	if p.Type != typeResolved && n.Count == 0 {
		c.After = []string{strings.TrimSpace(acknowledgeHint) + " " + n.ID + " --org " + string(p.Data.Org)}
	}
	return c
}

// listLetter writes what a person is told of alerts.
func listLetter(all []data, orgName string) mailqueue.Content {
	first := payload{Type: typeOpened, Data: all[0]}
	if len(all) == 1 && all[0].Ended {
		first.Type = typeResolved
	}
	c := mailqueue.Content{
		Subject: first.title(),
		Text:    []string{"This is about the organisation " + mailqueue.Said(orgName) + " (" + string(all[0].Org) + ")."},
		Button:  "Open the alerts",
		Link:    first.path(),
	}
	if strings.HasPrefix(all[0].Rule, "alarm.") {
		c.Subject = "KeepMQ alarm: " + chat.Inert(all[0].Subject)
	}
	if len(all) > 1 {
		c.Subject = fmt.Sprintf("KeepMQ: %d alerts of the last day", len(all))
	}
	for _, a := range all {
		about := AboutRule(a.Rule)
		state := string(about.Severity)
		if a.Ended {
			state = Resolved
		}
		c.Facts = append(c.Facts, mailqueue.Fact{Name: about.Words + " (" + state + ")", Value: mailqueue.Said(a.Subject) + ": " + mailqueue.Said(a.Summary)})
	}
	return c
}
