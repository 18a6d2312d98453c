// Package chat writes a notification in the formats of Slack, Microsoft Teams, Discord,
// ntfy, Telegram, Twilio's SMS and PagerDuty, or from a template. It also checks a
// destination's settings and explains a service's refusals. It does no I/O.
//
// Names and readings come from tenants and devices. In every format they stay text: they
// mention nobody, become no markup and no header, and are shortened to the service's limits.
package chat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// A Format names a service.
type Format string

// The formats.
const (
	Slack   Format = "slack"
	Teams   Format = "teams"
	Discord Format = "discord"
	Ntfy    Format = "ntfy"

	Telegram  Format = "telegram"
	SMS       Format = "sms" // through Twilio
	PagerDuty Format = "pagerduty"
	Template  Format = "template" // a body that the owner writes
)

// A Tone is how urgent a message is. It chooses a colour or a priority.
type Tone int

// The tones.
const (
	Info Tone = iota
	Warning
	Urgent
	Good
)

// A Message is a notification, as a person reads it.
type Message struct {
	Title  string
	Text   string
	Footer string
	Tone   Tone
	Link   string // an address of the console, which is trusted; may be empty

	Acknowledge string // the address of the page that acknowledges, which is trusted; may be empty

	// These are for programs: PagerDuty and the receivers of templates.
	Key      string            // the same in all messages about one alarm; trusted
	Resolved bool              // the alarm that Key names is over
	Source   string            // the affected device or system
	Time     time.Time         // when it happened; may be zero
	Fields   map[string]string // details; see TemplateNames
}

// A Request is what is posted to a service.
type Request struct {
	Body   string
	Header map[string]string // replaces the default headers
}

// The labels of a message's links.
const (
	linkLabel        = "Open in KeepMQ"
	acknowledgeLabel = "Acknowledge"
)

type labelledLink struct{ label, url string }

// links returns the links that m has, the more urgent first.
func (m Message) links() []labelledLink {
	var links []labelledLink
	if m.Acknowledge != "" {
		links = append(links, labelledLink{acknowledgeLabel, m.Acknowledge})
	}
	if m.Link != "" {
		links = append(links, labelledLink{linkLabel, m.Link})
	}
	return links
}

var writers = map[Format]func(Message) (Request, error){Slack: slack, Teams: teams, Discord: discord, Ntfy: ntfy}

// Known reports whether f is one of the chats that need nothing but a URL.
func (f Format) Known() bool { return writers[f] != nil }

// Write returns the request that shows m in a Known format. Destination.Write writes all formats.
func (f Format) Write(m Message) (Request, error) {
	write := writers[f]
	if write == nil {
		return Request{}, fmt.Errorf("unknown chat format %q", f)
	}
	m.Title, m.Text, m.Footer = Inert(m.Title), Inert(m.Text), Inert(m.Footer)
	return write(m)
}

// Address returns where to post, given the URL that the service handed out.
func (f Format) Address(address string) string {
	u, err := url.Parse(address)
	if f != Discord || err != nil {
		return address
	}
	// Without wait, Discord reports success even if it drops the message.
	query := u.Query()
	query.Set("wait", "true")
	u.RawQuery = query.Encode()
	return u.String()
}

// Detect returns the format of a URL that accepts no other.
func Detect(address string) (Format, bool) {
	u, err := url.Parse(address)
	if err != nil {
		return "", false
	}
	host := strings.ToLower(u.Hostname())
	if host == "hooks.slack.com" && strings.HasPrefix(u.Path, "/services/") {
		return Slack, true
	}
	if (host == "discord.com" || host == "discordapp.com") && strings.HasPrefix(u.Path, "/api/webhooks/") {
		return Discord, true
	}
	return "", false
}

// joiner is U+2060 WORD JOINER, which is invisible.
const joiner = "\u2060"

var activeSequences = strings.NewReplacer(
	"@", "@"+joiner, // mentions
	"<", "<"+joiner, // Slack's and Discord's <!channel> and <#id>, Teams' <at>
	"://", ":"+joiner+"//", // automatic links
	"www.", "www"+joiner+".",
	"{", "{"+joiner, // Adaptive Cards' {{DATE()}}
	"=?", "="+joiner+"?", // RFC 2047 words in a header
)

// Inert returns s on one line. It breaks up the sequences that chat and mail programs act on even in plain text.
// The result looks the same.
func Inert(s string) string { return activeSequences.Replace(safetext.Mask(s)) }

// fit shortens s so that it has at most limit UTF-16 code units once escape has been applied to each character.
// No service counts more characters than there are code units.
func fit(s string, limit int, escape func(rune) string) string {
	var out strings.Builder
	units, keep := 0, 0
	for _, c := range s {
		piece := escape(c)
		for _, e := range piece {
			units += utf16.RuneLen(e)
		}
		if units > limit {
			return out.String()[:keep] + "…"
		}
		out.WriteString(piece)
		if units < limit {
			keep = out.Len() // there is room for the ellipsis after it
		}
	}
	return out.String()
}

// joinLines puts each part that is not empty on a line.
func joinLines(parts ...string) string {
	var lines []string
	for _, part := range parts {
		if part != "" {
			lines = append(lines, part)
		}
	}
	return strings.Join(lines, "\n")
}

func verbatim(c rune) string { return string(c) }

type object = map[string]any

func jsonRequest(body object) (Request, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // it would make a text up to six times as long
	if err := encoder.Encode(body); err != nil {
		return Request{}, fmt.Errorf("write chat message: %w", err)
	}
	return Request{Body: strings.TrimSpace(text.String())}, nil
}
