package console_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"
)

// Somebody adds a webhook, sends a test, sees what came of it, and sends it again.
func TestWebhooks(t *testing.T) {
	f := start(t)
	org := string(f.first.Org.ID)
	f.do(t, "GET", "/webhooks").is(t, http.StatusUnauthorized)
	f.signIn(t)
	post := func(path string, values ...string) answer {
		t.Helper()
		v := url.Values{"org": {org}}
		for i := 0; i+1 < len(values); i += 2 {
			v.Add(values[i], values[i+1])
		}
		return f.post(t, path, v)
	}
	checkPage(t, "none", f.do(t, "GET", "/webhooks?org="+org).is(t, 200).says(t, "No webhooks yet").body)
	checkPage(t, "new", f.do(t, "GET", "/webhooks/new?org="+org).is(t, 200).says(t, "Add the webhook").body)
	post("/webhooks/new", "name", "<b>pager</b>", "url", "https://10.0.0.1/", "severity", "low").is(t, 422).says(t, "public internet").says(t, "&lt;b&gt;pager")
	receiver := httptest.NewTLSServer(http.NotFoundHandler()) // its certificate is not trusted
	defer receiver.Close()
	a := post("/webhooks/new", "name", "<b>pager</b>", "url", receiver.URL, "severity", "high").is(t, 200).says(t, "<code>whsec_")
	checkPage(t, "made", a.body)
	secret := regexp.MustCompile(`whsec_[^<]+`).FindString(a.body)
	found := regexp.MustCompile(`action="(/webhooks/[0-9a-f-]{36})"`).FindStringSubmatch(a.body)
	if found == nil {
		t.Fatalf("nothing leads to the webhook: %s", a.body)
	}
	at := found[1]
	a = f.do(t, "GET", at+"?org="+org).is(t, 200).says(t, "Nothing yet")
	if strings.Contains(a.body, secret) {
		t.Error("the secret is shown again")
	}
	f.do(t, "GET", "/webhooks?org="+org).is(t, 200).says(t, "high severity only").says(t, at)

	post(at, "do", "test").is(t, http.StatusSeeOther)
	a = f.do(t, "GET", at+"?org="+org).is(t, 200).says(t, "a test")
	delivery := regexp.MustCompile(at + `/[0-9a-f-]{36}`).FindString(a.body)
	if delivery == "" {
		t.Fatalf("nothing leads to what was sent: %s", a.body)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); f.alerts.Run(ctx) }()
	defer func() { stop(); <-ended }()
	for end := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		a = f.do(t, "GET", delivery+"?org="+org).is(t, 200)
		if strings.Contains(a.body, "certificate is not trusted") {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("no attempt is shown: %s", a.body)
		}
	}
	checkPage(t, "delivery", a.body)
	post(delivery).is(t, http.StatusSeeOther)
	post(at+"/none").is(t, 404)

	post(at, "do", "save", "name", "pager", "url", "http://x/", "severity", "low").is(t, 422).says(t, "https://").says(t, `value="http://x/"`)
	post(at, "do", "save", "name", "pager", "url", "https://example.com/", "severity", "low").is(t, http.StatusSeeOther)
	post(at, "do", "secret").is(t, 200).says(t, "<code>whsec_").says(t, "also signs, for a day")
	post(at, "do", "disable").is(t, http.StatusSeeOther)
	post(delivery).is(t, 422).says(t, "enable it first")
	f.do(t, "GET", at+"?org="+org).is(t, 200).says(t, ">Enable<")
	post(at, "do", "enable").is(t, http.StatusSeeOther)
	post(at, "do", "nothing").is(t, 404)
	post(at, "do", "delete").is(t, http.StatusSeeOther)
	f.do(t, "GET", at+"?org="+org).is(t, 404)
	f.do(t, "GET", delivery+"?org="+org).is(t, 404)
}
