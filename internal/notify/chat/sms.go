package chat

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

const twilioVersion = "/2010-04-01"

// Twilio accepts 1,600 characters, but bills by segment. A segment of a long message holds 152 characters of the GSM-7 alphabet
// from a toll-free number, and 153 from other numbers. One character outside that alphabet turns the whole message into UCS-2,
// with 66 per segment. A character that needs two units is not split between segments, so each boundary may waste one unit.
const (
	gsmLimit   = 2*152 - 1
	ucs2Limit  = 4*66 - 3
	smsMinText = 60 // is kept however long the link is

	gsmBeyondASCII = "£¥¤§¡¿ÄÖÜäöüßÅåÆæØøÑñÇÉéàèìòùΓΔΘΛΞΠΣΦΨΩ€"
	gsmTwoUnits    = `[]{}\^|~€`
)

var (
	accountSID  = regexp.MustCompile(`^AC[0-9a-fA-F]{32}$`)
	serviceSID  = regexp.MustCompile(`^MG[0-9a-fA-F]{32}$`)
	key32       = regexp.MustCompile(`^[0-9A-Za-z]{32}$`)
	phoneNumber = regexp.MustCompile(`^\+[1-9][0-9]{6,14}$`)
	shortCode   = regexp.MustCompile(`^[0-9]{3,6}$`)
	senderName  = regexp.MustCompile(`^[\w &+-]{1,11}$`)
)

// cleanPhone returns s in E.164 if it is an international number, and otherwise unchanged.
func cleanPhone(s string) string {
	number := strings.Replace(s, "(0)", "", 1) // a trunk prefix, which is not dialled from abroad
	number = strings.Map(func(c rune) rune {
		if invisible(c) || unicode.Is(unicode.Pd, c) || strings.ContainsRune("()./", c) {
			return -1
		}
		return c
	}, number)
	if rest, ok := strings.CutPrefix(number, "00"); ok {
		number = "+" + rest
	}
	if !phoneNumber.MatchString(number) {
		return s
	}
	return number
}

func checkSMS(d Destination) error {
	if !accountSID.MatchString(d.Account) {
		return errs.E(errs.Invalid, "account must be the Account SID from Twilio's console: AC and 32 hexadecimal digits, not an API key")
	}
	if !key32.MatchString(d.Token) {
		return errs.E(errs.Invalid, "token must be the Auth Token from Twilio's console: 32 letters and digits")
	}
	isName := senderName.MatchString(d.From) && strings.ContainsFunc(d.From, unicode.IsLetter)
	isNumber := phoneNumber.MatchString(d.From) || shortCode.MatchString(d.From)
	if !isName && !isNumber && !serviceSID.MatchString(d.From) {
		return errs.E(errs.Invalid, "from must be your Twilio number such as +12025550100, a name of up to 11 ASCII characters, or a messaging service's SID")
	}
	if !phoneNumber.MatchString(d.To) {
		return errs.E(errs.Invalid, "to must be one phone number with + and its country code, of 7 to 15 digits, such as +12025550123")
	}
	if d.To == d.From {
		return errs.E(errs.Invalid, "to must be the recipient's number, not the sender's")
	}
	return nil
}

// sms writes a request to Twilio's Messages resource.
func sms(d Destination, m Message) (Request, error) {
	form := url.Values{"To": {d.To}, "Body": {smsText(m)}}
	if serviceSID.MatchString(d.From) {
		form.Set("MessagingServiceSid", d.From)
	} else {
		form.Set("From", d.From)
	}
	return Request{Body: form.Encode(), Header: map[string]string{"Content-Type": formType, "Authorization": d.twilioAuthorization()}}, nil
}

func (d Destination) twilioAuthorization() string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(d.Account+":"+d.Token))
}

// gsmSpelling replaces typography and signs of units that would force UCS-2. Names keep their letters.
var gsmSpelling = strings.NewReplacer(
	joiner, "", "\u00a0", " ", "\u202f", " ", "…", "...", "–", "-", "—", "-", "−", "-", "·", "-",
	"‘", "'", "’", "'", "`", "'", "“", `"`, "”", `"`, "„", `"`, "≥", ">=", "≤", "<=", "≠", "!=", "×", "x", "±", "+/-",
	"°C", "C", "°F", "F", "°", "deg", "\u00b5", "u", "²", "^2", "³", "^3", "₂", "2",
)

// smsText returns the shortened text, followed by one whole link.
func smsText(m Message) string {
	text := joinLines(safetext.Mask(m.Title), safetext.Mask(m.Text), safetext.Mask(m.Footer))
	text = gsmSpelling.Replace(text)
	// GSM-7 has nothing invisible, so a space breaks up the addresses in untrusted text.
	text = strings.ReplaceAll(text, "://", ": //")
	text = domainDot.ReplaceAllString(text, ". $1")

	link := m.Link
	if m.Acknowledge != "" {
		link = acknowledgeLabel + ": " + m.Acknowledge
	}
	body := fitSMS(text, link, gsmLimit, gsmUnits)
	if strings.ContainsFunc(body, needsUCS2) {
		return fitSMS(text, link, ucs2Limit, utf16.RuneLen)
	}
	return body
}

func needsUCS2(c rune) bool { return c > unicode.MaxASCII && !strings.ContainsRune(gsmBeyondASCII, c) }

func gsmUnits(c rune) int {
	if strings.ContainsRune(gsmTwoUnits, c) {
		return 2
	}
	return 1
}

// fitSMS joins text and link, and shortens the text so that both take at most limit units.
func fitSMS(text, link string, limit int, units func(rune) int) string {
	const ellipsis = "..."
	room := limit
	for _, c := range "\n" + link {
		room -= units(c)
	}
	room = max(room, smsMinText)
	keep := 0
	for i, c := range text {
		if room >= len(ellipsis) {
			keep = i
		}
		room -= units(c)
		if room < 0 {
			return joinLines(text[:keep]+ellipsis, link)
		}
	}
	return joinLines(text, link)
}

func explainSMS(status int, body []byte) Failure {
	var answer struct {
		Code int `json:"code"`
	}
	_ = json.Unmarshal(body, &answer) // without a readable body, the status decides
	var f Failure
	switch answer.Code {
	case 20429:
		return Failure{} // an ordinary rate limit
	case 0:
		if status == http.StatusUnauthorized {
			f.Reason = twilioCredentials
		}
		return f
	case 20003, 20404:
		f.Reason = twilioCredentials
	case 10001, 20005:
		f.Reason = "the Twilio account is not active; check its balance and status"
	case 21211, 21614:
		f.Reason = "the recipient's number cannot receive SMS; give a mobile number with its country code"
	case 21212, 21606, 21659, 21660, 21701:
		f.Reason = "the account cannot send SMS from this sender; choose one of its own numbers or messaging services"
	case 21408:
		f.Reason = "the account may not send to the recipient's country; allow it in Twilio's geo permissions"
	case 21608:
		f.Reason = "a trial account reaches only verified numbers; verify the recipient at Twilio, or upgrade the account"
	case 572006:
		f.Reason = "a trial account cannot send free text; upgrade to a paid account"
	case 21612:
		f.Reason = "this sender cannot reach the recipient's network; try a number of the recipient's country"
	case 21610:
		f = Failure{Reason: "the recipient has opted out, and gets messages again after texting START to the sender", Final: true}
	case 21602, 21617:
		f = Failure{Reason: "the message's length was refused; report this as a bug in KeepMQ", Final: true}
	}
	reason := cmp.Or(f.Reason, "the message was refused; look up the code at twilio.com/docs/api/errors")
	f.Reason = fmt.Sprintf("%s (Twilio error %d)", reason, answer.Code)
	return f
}

const twilioCredentials = "Twilio does not accept the account SID and auth token; copy both from its console, and check that the account is active"
