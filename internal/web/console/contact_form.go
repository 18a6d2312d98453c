package console

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/chat"
)

// A contactWay is one value of alert.Contact.Format, with the fields that it needs.
type contactWay struct {
	Format, Words string
	fields        []input
}

func urlField(hint string) input {
	return input{Name: "url", Label: "URL", Type: "url", Max: 1000, Hint: hint}
}

func apiField(hint string) input {
	return input{Name: "url", Label: "API address", Type: "url", Max: 1000, Hint: hint, Optional: true, Folded: true}
}

const publicURLHint = "The URL must begin with https://. A private address works only if the server's administrator allows it."

var contactWays = []contactWay{
	{alert.Email, "E-mail", []input{
		{Name: "address", Label: "E-mail address", Type: "email", Max: 254,
			Hint: "If the address is not a member's, its owner gets an e-mail and must confirm it first."},
	}},
	{"sms", "SMS (Twilio)", []input{
		{Name: "address", Label: "Phone number", Type: "tel", Hint: "Begin with + and the country code."},
		{Name: "account", Label: "Account SID", Hint: "From Twilio's console. It begins with AC."},
		{Name: "token", Label: "Auth Token", Type: "password"},
		{Name: "from", Label: "Sender", Hint: "Your Twilio number, a sender name, or a messaging service's SID."},
		{Name: "daily_cap", Label: "Daily cap", Type: "whole", Optional: true, Hint: "It gets at most this many messages in 24 hours. The default is 50."},
		apiField("Fill this in only for another service that has Twilio's API."),
	}},
	{"telegram", "Telegram", []input{
		{Name: "token", Label: "Bot token", Type: "password", Hint: "Send /newbot to @BotFather to get one."},
		{Name: "address", Label: "Chat", Hint: "A chat id, or a public channel's @name. Add the bot to that chat first."},
		apiField("Fill this in only if you run your own Bot API server."),
	}},
	{"pagerduty", "PagerDuty", []input{
		{Name: "token", Label: "Integration Key", Type: "password", Hint: "Add an Events API v2 integration to a service in PagerDuty."},
		apiField("For an account in the EU: https://events.eu.pagerduty.com"),
	}},
	{"slack", "Slack", []input{urlField("Add an incoming webhook to a Slack app, and copy its URL.")}},
	{"teams", "Microsoft Teams", []input{urlField("In Workflows, create one that posts webhook requests to a channel, and copy its URL.")}},
	{"discord", "Discord", []input{urlField("Create a webhook under the channel's Integrations, and copy its URL.")}},
	{"ntfy", "ntfy", []input{urlField("The server and the topic, as in https://ntfy.sh/TOPIC")}},
	{alert.Standard, "Webhook (signed JSON)", []input{urlField(publicURLHint)}},
	{"template", "Webhook (your template)", []input{
		urlField(publicURLHint),
		{Name: "template", Label: "Template", Type: "area", Max: 8192, Example: `{"text": "{{title}}: {{text}}"}`,
			Hint: "The request's body. Placeholders: " + strings.Join(chat.TemplateNames, ", ")},
		{Name: "content_type", Label: "Content type", Choices: []choice{{"", "JSON"}, {"application/x-www-form-urlencoded", "Form"}, {"text/plain", "Text"}}},
		{Name: "token", Label: "Authorization header", Type: "password", Max: 4096, Optional: true, Hint: "Enter the whole value, such as Bearer KEY."},
	}},
}

// wayOf returns the zero contactWay for an unknown format.
func wayOf(format string) contactWay {
	for _, way := range contactWays {
		if way.Format == format {
			return way
		}
	}
	return contactWay{}
}

// plainWebhook reports whether a format needs only a URL. Such formats can get events, and can replace each other.
func plainWebhook(format string) bool { return format == alert.Standard || chat.Format(format).Known() }

var (
	severityChoices = []choice{{"low", "any severity"}, {"medium", "medium and high severity"}, {"high", "high severity only"}}
	subscriberGets  = []choice{{alert.GetsAlarms, "Alarms of devices"}, {alert.GetsAlerts, "KeepMQ's own alerts"}, {alert.GetsAll, "Alarms and alerts"}}
	contactGets     = slices.Concat(subscriberGets, []choice{{alert.GetsNamed, "Only alarms of rules that name it"}})
)

func leastSeverityInput(least alert.Severity) input {
	return input{Name: "severity", Label: "Severity", Value: string(least), Choices: severityChoices}
}

// hoursInput is a field for weekly hours. assets/time.js puts the browser's time zone into its example.
func hoursInput(label, value string) input {
	return input{Name: "hours", Label: label, Value: value, Max: 300, Optional: true, Example: "Mon-Fri 08:00-17:00 Europe/Berlin",
		Hint: "Outside these hours, nobody is told. An alarm that is still active is sent when they begin"}
}

// contactTexts returns the settings that the form shows and saves as they are, by the names of their fields.
func contactTexts(c *alert.Contact) map[string]*string {
	return map[string]*string{"name": &c.Name, "format": &c.Format, "address": &c.Address, "account": &c.Account, "from": &c.From,
		"template": &c.Template, "content_type": &c.ContentType, "gets": &c.Gets, "where": &c.Where, "hours": &c.Hours, "events": &c.Events}
}

// destinationFields returns the fields that say how c is reached.
func destinationFields(c alert.Contact) []input {
	const kept = "It is a secret and is not shown again. Leave this empty to keep it."
	form := []input{{Name: "name", Label: "Name", Value: c.Name, Max: 100, Hint: "You choose the contact by this name in alarm rules."}}
	if c.ID != "" && plainWebhook(c.Format) {
		format := input{Name: "format", Label: "Receiver", Value: c.Format}
		for _, way := range contactWays {
			if plainWebhook(way.Format) {
				format.Choices = append(format.Choices, choice{way.Format, way.Words})
			}
		}
		form = append(form, format)
	}
	texts := contactTexts(&c)
	for _, in := range wayOf(c.Format).fields {
		switch {
		case texts[in.Name] != nil:
			in.Value = *texts[in.Name]
		case in.Name == "token" && c.HasToken, in.Name == "url" && c.URLHidden():
			in.Optional, in.Hint = true, kept
		case in.Name == "url":
			in.Value = c.URL
		case in.Name == "daily_cap" && c.DailyCap > 0:
			in.Value = strconv.Itoa(c.DailyCap)
		}
		form = append(form, in)
	}
	if c.HasToken && c.Format == string(chat.Template) {
		form = append(form, input{Name: "stored", Label: "The stored header", Choices: []choice{{"keep", "Keep it"}, {"remove", "Remove it"}}})
	}
	return foldNamed(form, "daily_cap", "content_type", "stored")
}

// filterFields returns the fields that choose c's notifications, except for its rules.
func filterFields(c alert.Contact, devices string) []input {
	cleared := input{Name: "cleared", Label: "When an alarm or a problem ends", Choices: []choice{{"send", "Send a message"}, {"skip", "Send nothing"}}}
	if c.SkipCleared {
		cleared.Value = "skip"
	} else if c.AlarmsOnly {
		cleared.Choices = append(cleared.Choices, choice{"alarms", "Send a message only for alarms"})
		cleared.Value = "alarms"
	}
	form := []input{
		{Name: "gets", Label: "Gets", Value: c.Gets, Choices: contactGets},
		contactDevices.optional("Devices", devices, allDevices),
		leastSeverityInput(c.Severity),
		conditionInput(c.Where),
		hoursInput("Hours", c.Hours),
		cleared,
	}
	if plainWebhook(c.Format) {
		form = append(form, input{Name: "events", Label: "Events too", Hint: "It also gets these events",
			Example: "artifact.pushed,rollout.*", Value: c.Events, Max: 500, Optional: true})
	}
	return foldNamed(form, "severity", "hours", "cleared", "events")
}

// contactDevices is the field for the devices whose alarms a contact gets. All but groups are stored in its condition.
var contactDevices = deviceField{Name: "devices", Devices: maxConditionDevices, Groups: maxChoices, Type: true, All: true}

// postedContact returns the function that applies the form to a new or a stored contact.
func (s *server) postedContact(r *http.Request, actor iam.Actor) (func(*alert.Contact), error) {
	chosen, err := s.postedDevices(r, actor, contactDevices)
	if err != nil {
		return nil, err
	}
	dailyCap, err := postedInt(r, "daily_cap")
	return func(c *alert.Contact) {
		for name, text := range contactTexts(c) {
			if r.PostForm.Has(name) {
				*text = posted(r, name)
			}
		}
		if posted(r, "url") != "" || !c.URLHidden() {
			c.URL = posted(r, "url")
		}
		c.Token = secret.New(posted(r, "token"))
		if posted(r, "stored") == "remove" {
			c.HasToken = false
		}
		if cleared := posted(r, "cleared"); cleared != "alarms" {
			c.SkipCleared, c.AlarmsOnly = cleared == "skip", false
		}
		c.Severity, c.Rules, c.DailyCap = alert.Severity(posted(r, "severity")), r.PostForm["rules"], dailyCap
		c.Where = chosen.condition(c.Where)
		c.SetGroups(chosen.Groups)
	}, err
}
