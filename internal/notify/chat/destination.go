package chat

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// A Destination is a format with the settings that it needs. A format that this package
// does not define has only a URL.
type Destination struct {
	Format Format

	// URL is where to post. For Telegram, SMS and PagerDuty it is optional, and replaces
	// the service's base address.
	URL string

	// Token is the secret: Telegram's bot token, Twilio's auth token, PagerDuty's routing
	// key, or a template's optional Authorization header.
	Token string

	Account     string // SMS: the account SID
	From        string // SMS: a phone number, short code, sender name or messaging service SID
	To          string // SMS: a phone number in E.164. Telegram: a chat id or @channel
	Template    string // the body, with placeholders from TemplateNames
	ContentType string // of Template; empty means application/json
}

// A service is the code of a format that needs more than a URL.
type service struct {
	name    string   // for messages
	base    string   // the default URL; empty if a URL is required
	fields  []string // the settings that it uses besides the URL
	check   func(Destination) error
	write   func(Destination, Message) (Request, error)
	explain func(status int, body []byte) Failure // nil without documented errors
}

var services = map[Format]service{
	Telegram:  {"Telegram", "https://api.telegram.org", []string{"token", "to"}, checkTelegram, telegram, explainTelegram},
	SMS:       {"Twilio", "https://api.twilio.com", []string{"token", "account", "from", "to"}, checkSMS, sms, explainSMS},
	PagerDuty: {"PagerDuty", "https://events.pagerduty.com", []string{"token"}, checkPagerDuty, pagerDuty, explainPagerDuty},
	Template:  {fields: []string{"token", "template", "content_type"}, check: checkTemplate, write: template},
}

// Clean removes the artefacts of pasting from d: surrounding spaces, a phone number's punctuation, a byte order
// mark and CRLF. It is idempotent and fills in no defaults.
func (d Destination) Clean() Destination {
	for _, field := range []*string{&d.URL, &d.Token, &d.Account, &d.From, &d.To, &d.Template, &d.ContentType} {
		*field = strings.TrimFunc(*field, invisible)
	}
	d.Template = lineFeeds.Replace(d.Template)
	d.ContentType = strings.ToLower(d.ContentType)
	switch d.Format {
	case SMS:
		d.From = cleanPhone(d.From)
		d.To = cleanPhone(d.To)
	case Telegram:
		// A token that is copied from a URL has the path's prefix.
		if token := strings.TrimPrefix(d.Token, "bot"); botToken.MatchString(token) {
			d.Token = token
		}
	}
	return d
}

var lineFeeds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// invisible includes the byte order mark, and the direction marks that address books put around numbers.
func invisible(c rune) bool { return unicode.IsSpace(c) || unicode.Is(unicode.Cf, c) }

// Check returns the first mistake in d as an errs.Invalid whose message begins with the
// field's name. It never quotes the token. The caller checks the URL's scheme and host.
func (d Destination) Check() error {
	s := services[d.Format]
	for _, field := range []struct{ name, value string }{
		{"token", d.Token}, {"account", d.Account}, {"from", d.From}, {"to", d.To}, {"template", d.Template}, {"content_type", d.ContentType},
	} {
		if field.value != "" && !slices.Contains(s.fields, field.name) {
			return errs.E(errs.Invalid, "%s is not used by the format %.40q; leave it out", field.name, d.Format)
		}
	}
	if s.base == "" && d.URL == "" {
		return errs.E(errs.Invalid, "url is required: the receiver's address, such as https://example.com/hook")
	}
	if s.base != "" && !isBaseAddress(d.URL) {
		return errs.E(errs.Invalid, "url must be only the base address of %s's API; leave it out to use %s", s.name, s.base)
	}
	if s.check == nil {
		return nil
	}
	return s.check(d)
}

// isBaseAddress reports whether Endpoint can append a service's path to address.
func isBaseAddress(address string) bool {
	return !strings.ContainsAny(address, "?#") && !strings.Contains(address, "/sendMessage") && !strings.Contains(address, twilioVersion)
}

// Endpoint returns the URL to post to. Telegram's contains the token, so it must not be shown or logged.
func (d Destination) Endpoint() string {
	base := strings.TrimRight(cmp.Or(d.URL, services[d.Format].base), "/")
	switch d.Format {
	case Telegram:
		return base + "/bot" + url.PathEscape(d.Token) + "/sendMessage"
	case SMS:
		return base + twilioVersion + "/Accounts/" + url.PathEscape(d.Account) + "/Messages.json"
	case PagerDuty:
		return strings.TrimSuffix(base, pagerDutyPath) + pagerDutyPath // people paste the full URL
	}
	return d.Format.Address(d.URL)
}

// Write returns the request that delivers m. The token may be in its body or headers; to
// show a request, replace Token with any placeholder first.
func (d Destination) Write(m Message) (Request, error) {
	if s, ok := services[d.Format]; ok {
		return s.write(d, m)
	}
	return d.Format.Write(m)
}

// A Failure explains why a service refused a request.
type Failure struct {
	// Reason is the cause and the remedy, or empty if the refusal is not recognised. It quotes only numbers from the response.
	Reason string

	// Final means not to retry: the message itself is refused, or its recipient has opted
	// out. A wrong setting is not final, so that an alarm arrives once it is corrected.
	Final bool

	// Gone means that the address was deleted, and must not be used again.
	Gone bool

	// Pause is how long to send the destination nothing.
	Pause time.Duration
}

// Explain interprets the status and body of a response. It returns the zero Failure for a
// success, and for formats without documented errors.
func (d Destination) Explain(status int, body []byte) Failure {
	if d.Format == Discord {
		return explainDiscord(status, body)
	}
	s := services[d.Format]
	if s.explain == nil || status < http.StatusBadRequest {
		return Failure{}
	}
	if status >= http.StatusInternalServerError {
		return Failure{Reason: s.name + " has a server error; check its status if this lasts"}
	}
	failure := s.explain(status, body)
	if status == http.StatusTooManyRequests {
		reason := s.name + "'s rate limit is reached; send this contact fewer messages if this lasts"
		return Failure{Reason: cmp.Or(failure.Reason, reason), Pause: cmp.Or(failure.Pause, time.Minute)}
	}
	return failure
}
