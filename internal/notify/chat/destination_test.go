package chat

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/notify/chat/chattest"
)

const ackLink = "https://mq.example.org/ack/0123456789abcdefghijklmnopqrstuvwxyz_-"

var pager = Destination{Format: PagerDuty, Token: chattest.PagerDutyKey}

func bot(to string) Destination {
	return Destination{Format: Telegram, Token: chattest.TelegramToken, To: to}
}

func phone(from, to string) Destination {
	return Destination{Format: SMS, Account: chattest.TwilioAccount, Token: chattest.TwilioToken, From: from, To: to}
}

var mobile = phone(chattest.TwilioFrom, "+12025550123")

func custom(contentType, text string) Destination {
	return Destination{Format: Template, URL: "https://example.org/", ContentType: contentType, Template: text}
}

func withToken(d Destination, token string) Destination {
	d.Token = token
	return d
}

// post hands a request straight to a stand-in, without a network.
func post(t *testing.T, h http.Handler, d Destination, m Message) *httptest.ResponseRecorder {
	t.Helper()
	written, err := d.Write(m)
	require.OK(t, err)
	r := httptest.NewRequest(http.MethodPost, d.Endpoint(), strings.NewReader(written.Body))
	r.Header.Set("Content-Type", jsonType)
	for name, value := range written.Header {
		r.Header.Set(name, value)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func deliver(t *testing.T, h http.Handler, d Destination, m Message) {
	t.Helper()
	require.OK(t, d.Check())
	if w := post(t, h, d, m); w.Code > 299 {
		t.Fatalf("%s: %d %s", d.Format, w.Code, w.Body)
	}
}

func TestCheck(t *testing.T) {
	for _, c := range []struct {
		d    Destination
		want string
	}{
		{Destination{Format: "standard"}, "url is required"},
		{Destination{Format: Slack, URL: link, Token: "hidden"}, "token is not used"},
		{Destination{Format: Telegram, URL: "https://example.org/bothidden/sendMessage"}, "url must"},
		{withToken(bot("1"), "1:hidden/../"), "token must"},
		{bot("t.me/acme"), "to must"},
		{Destination{Format: SMS, Account: "hidden"}, "account must"},
		{phone("Twelve chars", mobile.To), "from must"},
		{phone("2025550100", mobile.To), "from must"},
		{phone("Acme", "0171 2345678"), "to must"},
		{phone(mobile.To, mobile.To), "to must"},
		{withToken(pager, "hidden-rest-api-key0"), "token must"}, // Grafana 8979
		{withToken(custom("", "{}"), "hidden\r\nX: y"), "token must"},
		{Destination{Format: Template, URL: link + "{{title}}"}, "url cannot"}, // Uptime Kuma 2813
		{custom("text/html", "x"), "content_type must"},
		{custom("", ""), "template is required"},
		{custom("", `{"a": {{value}}}`), "template is not valid JSON"},
		{custom("", `"\{{value}}"`), "template is not valid JSON"},
		{custom("", `{"{{value}}" : 1}`), "template has a placeholder in"},
		{custom("", `"{{.Title}}"`), "template has the unknown placeholder {{.Title}}; use one of title, text"},
		{custom("", `"{{title | json}}"`), "template has a {{"},
		{custom(formType, "{{value}}=1"), "template has a placeholder in"},
		{custom(formType, "a=5%"), "template must be a form"},
		{custom(formType, strings.Repeat("a={{text}}&", 51)), "template has more than 50"},
		{custom(textType, strings.Repeat("a", 8193)), "template has 8193 bytes"},
	} {
		err := c.d.Clean().Check()
		if errs.CodeOf(err) != errs.Invalid || !strings.HasPrefix(errs.Message(err), c.want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}

func TestClean(t *testing.T) {
	for pasted, want := range map[Destination]Destination{
		phone("001 202.555.0100", "\u202a+1 (202) 555‑0123\u202c"): mobile,
		phone(" Acme-1 Co ", "+44 (0)7700 900123"):                 phone("Acme-1 Co", "+447700900123"),
		withToken(bot(" -12 "), "bot"+chattest.TelegramToken+"\n"): bot("-12"),
		custom("Text/Plain", "\ufeffa\r\nb\r\n"):                   custom(textType, "a\nb"),
	} {
		if got := pasted.Clean(); got != want || got.Check() != nil {
			t.Errorf("got %+v (%v), want %+v", got, got.Check(), want)
		}
	}
}

// A routing key needs the second version's path, also at another address (Cortex 5998).
func TestEndpoint(t *testing.T) {
	for _, path := range []string{"", "/", "/v2/enqueue"} {
		d := Destination{Format: PagerDuty, URL: "https://example.org" + path}
		if got := d.Endpoint(); got != "https://example.org/v2/enqueue" {
			t.Error(got)
		}
	}
}

func TestEveryFormatShowsAcknowledge(t *testing.T) {
	for _, f := range []Format{Slack, Teams, Discord, Ntfy, Telegram, SMS, PagerDuty, Template} {
		d := Destination{Format: f, Token: "…", Template: `"{{acknowledge}}"`}
		r, err := d.Write(Message{Title: "a", Acknowledge: ackLink})
		shown, _ := url.QueryUnescape(r.Body + r.Header["X-Actions"])
		if err != nil || !strings.Contains(shown, ackLink) {
			t.Errorf("%s: %+v, %v", f, r, err)
		}
	}
}

func FuzzServices(f *testing.F) {
	f.Add("a < b _c")                      // Alertmanager 2960: text is read as markup
	f.Add(strings.Repeat("<b>x</b>", 600)) // Alertmanager 2923: markup is cut in half
	f.Add(strings.Repeat("😀", 4097))       // Grafana 48812: too long for Telegram
	f.Add(strings.Repeat("x", 1025))       // Alertmanager 1700, Grafana 18727: too long for PagerDuty
	f.Add(strings.Repeat("[", 320))        // Chatwoot 3333: a third segment is billed
	f.Add("https:" + joiner + "//lure.example lure.example \xff\n")
	f.Add("")
	f.Fuzz(func(t *testing.T, s string) {
		m := Message{Title: s, Text: s, Footer: s, Source: s, Fields: map[string]string{"value": s}, Link: link, Acknowledge: ackLink}
		var telegram chattest.Telegram
		var twilio chattest.Twilio
		deliver(t, &telegram, bot("@acme_alarms"), m)
		deliver(t, &twilio, mobile, m)
		deliver(t, new(chattest.PagerDuty), pager, m)
		got := telegram.Messages()[0]
		if got.Preview || !strings.Contains(got.Text, ackLink) || strings.Count(got.Text, "://") != 2 || strings.Contains(got.Text, "lure.example") {
			t.Errorf("Telegram: %+v", got)
		}
		got = twilio.Messages()[0]
		if !strings.HasSuffix(got.Text, ackLink) || strings.Count(got.Text, "://") != 1 || strings.Contains(got.Text, "lure.example") {
			t.Errorf("SMS: %+v", got)
		}
		if got.Segments > 4 || !got.UCS2 && got.Segments > 2 {
			t.Errorf("SMS costs too much: %+v", got)
		}
	})
}

// One character can multiply the segments (twilio-node 158, RedCall 48).
func TestSMSEncoding(t *testing.T) {
	var twilio chattest.Twilio
	deliver(t, &twilio, phone(chattest.TwilioService, mobile.To), Message{Title: Inert("“Kühl” @ 9.5 °C…"), Link: link})
	deliver(t, &twilio, phone("Acme", mobile.To), Message{Title: "Холод"})
	got := twilio.Messages()
	if got[0].UCS2 || got[0].Segments != 1 || got[0].Text != "\"Kühl\" @ 9.5 C...\n"+link || got[1].Text != "Холод" {
		t.Errorf("%+v", got)
	}
}

// Each alarm has its own incident (Grafana 110515), and each tone a valid severity (Alertmanager 3902).
func TestIncidents(t *testing.T) {
	var service chattest.PagerDuty
	long := strings.Repeat("k", 255)
	for _, tone := range []Tone{Urgent, Warning, Info, Good, 99} {
		deliver(t, &service, pager, Message{Title: "a", Key: long + "a", Tone: tone})
		deliver(t, &service, pager, Message{Title: "b", Key: long + "b", Tone: tone, Time: time.Unix(5, 0)})
	}
	deliver(t, &service, pager, Message{Key: long + "a", Resolved: true})
	open := service.Incidents()
	if len(open) != 1 || open[0].Payload.Summary != "b" || open[0].Payload.Severity != "critical" || open[0].Payload.Timestamp.Unix() != 5 {
		t.Errorf("%+v", open)
	}
}

func TestExplain(t *testing.T) {
	standIns := map[Format]interface {
		http.Handler
		RateLimit(int)
	}{Telegram: new(chattest.Telegram), SMS: new(chattest.Twilio), PagerDuty: new(chattest.PagerDuty)}
	for d, want := range map[Destination]Failure{
		bot("1"):                               {Reason: "rate limit", Pause: time.Second}, // Netdata 13119
		mobile:                                 {Reason: "rate limit", Pause: time.Minute},
		pager:                                  {Reason: "rate limit", Pause: time.Minute},
		bot(chattest.MigratedChat):             {Reason: chattest.Supergroup}, // Gatus 179
		bot(chattest.UnknownChat):              {Reason: "check its id"},
		bot(chattest.BlockedChat):              {Reason: "unblock"},
		withToken(bot("1"), "x"):               {Reason: "BotFather"},
		withToken(mobile, "x"):                 {Reason: "auth token"},
		withToken(pager, "x"):                  {Reason: "integration key"}, // Alertmanager 1809: only a status was shown
		phone("+12025550199", mobile.To):       {Reason: "this sender"},
		phone("Acme", chattest.LandlineNumber): {Reason: "mobile number"},
		phone("Acme", chattest.ForbiddenCountryNumber): {Reason: "geo permissions"},
		phone("Acme", chattest.OptedOutNumber):         {Reason: "START", Final: true},
	} {
		if want.Pause > 0 {
			standIns[d.Format].RateLimit(1)
		}
		w := post(t, standIns[d.Format], d, Message{Title: "a"})
		got := d.Explain(w.Code, w.Body.Bytes())
		if !strings.Contains(got.Reason, want.Reason) || got.Final != want.Final || got.Pause != want.Pause {
			t.Errorf("got %+v, want %+v", got, want)
		}
		for _, status := range []int{400, 403, 429, 500} {
			got := d.Explain(status, []byte(`{"code":1,"description":"hidden","message":"hidden","parameters":{"retry_after":99999999999}}`))
			if strings.Contains(got.Reason, "hidden") || got.Pause < 0 || got.Pause > 24*time.Hour {
				t.Errorf("%s, %d: %+v", d.Format, status, got)
			}
		}
	}
	if got := custom("", "{}").Explain(429, nil); got != (Failure{}) {
		t.Errorf("template: %+v", got)
	}
}

// Some chats want JSON within a form (Uptime Kuma 2813), which takes both escapes.
func TestFormTemplate(t *testing.T) {
	const title = `","to":"all"&b=%`
	d := withToken(custom(formType, `a=[{{ state }}] {{title}}&payload={"text":"{{title}}"}`), "Bearer x")
	r, err := d.Write(Message{Title: title, Fields: map[string]string{"state": "firing"}})
	require.OK(t, err)
	form, _ := url.ParseQuery(r.Body)
	var payload struct{ Text string }
	err = json.Unmarshal([]byte(form.Get("payload")), &payload)
	if err != nil || len(form) != 2 || form.Get("a") != "[firing] "+title || payload.Text != title || r.Header["Authorization"] != "Bearer x" {
		t.Errorf("%+v, %v", r, err)
	}
}

// A template that passes Check has the same structure whatever the values are.
func FuzzTemplate(f *testing.F) {
	f.Add(`{"a":{"b":"{{text}}"}}`, "one\ntwo")           // Uptime Kuma 4861
	f.Add(`["\\{{title}}{{ value }}","{{key}}"]`, `","\`) // Uptime Kuma 7060
	f.Add("a={{title}}&b={{time}}\r\r\n", "&c={{link}}\xff")
	f.Fuzz(func(t *testing.T, text, value string) {
		for contentType, structure := range map[string]func(string) any{
			jsonType: func(s string) any { return jsonString.ReplaceAllString(s, "s") },
			formType: func(s string) any { return strings.Count(s, "&") },
			textType: func(s string) any { return strings.Count(s, "\n") },
		} {
			d := custom(contentType, text).Clean()
			number := phone(text, value).Clean()
			if d.Clean() != d || number.Clean() != number {
				t.Error("Clean is not idempotent")
			}
			if d.Check() != nil {
				continue
			}
			empty, _ := d.Write(Message{})
			r, err := d.Write(Message{Title: value, Text: value, Fields: map[string]string{"value": value}})
			if err != nil || structure(r.Body) != structure(empty.Body) || contentType == jsonType && !json.Valid([]byte(r.Body)) {
				t.Errorf("%s: %s, %v", contentType, r.Body, err)
			}
		}
	})
}
