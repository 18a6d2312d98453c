package chattest

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"strings"
)

// Recipients for which Twilio fails. Every other number in E.164 is reached.
const (
	InvalidNumber          = "+15005550001"
	UnroutableNumber       = "+15005550002"
	ForbiddenCountryNumber = "+15005550003"
	OptedOutNumber         = "+15005550004"
	LandlineNumber         = "+15005550009"

	// UnregisteredNumber is in the US. Twilio accepts messages to it, and then reports that the sender is not registered.
	UnregisteredNumber = "+15005550034"
)

var (
	recipientErrors = map[string]int{InvalidNumber: 21211, UnroutableNumber: 21612, ForbiddenCountryNumber: 21408, OptedOutNumber: 21610, LandlineNumber: 21614}

	e164       = regexp.MustCompile(`^\+[1-9]\d{1,14}$`)
	senderName = regexp.MustCompile(`^[A-Za-z][\w &+-]{0,10}$`)
	gsm7       = regexp.MustCompile(`^[\n\r -_a-~£¥èéùìòÇØøÅåΔΦΓΛΩΠΨΣΘΞÆæßÉ¤¡ÄÖÑÜ§¿äöñüà€]*$`)
)

// Twilio stands in for the Messages resource. It sends from TwilioFrom, TwilioService or a name.
type Twilio struct{ recorder[Message] }

// ServeHTTP answers one request.
func (s *Twilio) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	account, token, _ := r.BasicAuth()
	from := r.PostFormValue("From")
	service := r.PostFormValue("MessagingServiceSid")
	m := Message{To: r.PostFormValue("To"), Text: r.PostFormValue("Body"), From: cmp.Or(from, service)}
	m.UCS2 = !gsm7.MatchString(m.Text)
	m.Segments = segments(m)
	refuse := func(status, code int) (int, object) {
		return status, object{"status": status, "code": code, "message": "refused by the stand-in"}
	}
	s.respond(w, func() (int, object) {
		switch {
		case account != TwilioAccount, token != TwilioToken:
			return refuse(401, 20003)
		case r.Method == http.MethodGet:
			return s.status(r.URL.Path)
		case r.Method != http.MethodPost, r.URL.Path != "/2010-04-01/Accounts/"+account+"/Messages.json":
			return refuse(404, 20404)
		case s.limited > 0:
			s.limited--
			return refuse(429, 20429)
		case !e164.MatchString(m.To):
			return refuse(400, 21211)
		case recipientErrors[m.To] != 0:
			return refuse(400, recipientErrors[m.To])
		case service != "" && service != TwilioService:
			return refuse(400, 21701)
		case service == "" && from != TwilioFrom && !senderName.MatchString(from):
			return refuse(400, 21606)
		case m.Text == "":
			return refuse(400, 21602)
		case length(m.Text) > 1600:
			return refuse(400, 21617)
		}
		s.accepted = append(s.accepted, m)
		return 201, object{"sid": fmt.Sprintf("SM%032x", len(s.accepted)), "status": "queued"}
	})
}

// status answers the request for one message. The caller holds the lock.
func (s *Twilio) status(path string) (int, object) {
	for i, m := range s.accepted {
		switch {
		case path != fmt.Sprintf("/2010-04-01/Accounts/%s/Messages/SM%032x.json", TwilioAccount, i+1):
		case m.To == UnregisteredNumber:
			return 200, object{"status": "undelivered", "error_code": 30034}
		default:
			return 200, object{"status": "delivered", "error_code": nil}
		}
	}
	return 404, object{"status": 404, "code": 20404}
}

// segments packs the text as a carrier does, without splitting a character.
func segments(m Message) int {
	single, part := 160, 152 // as from a toll-free number
	if m.UCS2 {
		single, part = 70, 66
	}
	count, used, total := 1, 0, 0
	for _, c := range m.Text {
		units := length(string(c))
		if !m.UCS2 && strings.ContainsRune(`^{}\[~]|€`, c) {
			units = 2
		}
		if used+units > part {
			count++
			used = 0
		}
		used += units
		total += units
	}
	if total <= single {
		return 1
	}
	return count
}
