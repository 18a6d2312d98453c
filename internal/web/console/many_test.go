package console_test

import (
	"context"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// Something is done with the devices that were chosen, or with all that are found: after a
// question, as a job with a page of its own.
func TestManyDevices(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org := context.Background(), f.first.Org.ID
	for _, id := range []string{"a1", "a2", "b1"} {
		_, _, err := f.registry.Devices.CreateDevice(ctx, f.admin, records.Device{Org: org, Type: "sensor", ID: id})
		must(t, err)
	}
	run, stop := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() { defer close(ended); f.fleet.Run(run) }()
	defer func() { stop(); <-ended }()

	f.do(t, "GET", "/devices?org="+string(org)).is(t, 200).says(t, `value="sensor:a1"`).says(t, "Apply to every device")
	hidden := regexp.MustCompile(`<input type="hidden" name="([^"]+)" value="([^"]*)">`)
	// ask answers the question with yes, and returns the page of the job when it has ended.
	ask := func(q url.Values, more ...string) answer {
		t.Helper()
		q.Set("org", string(org))
		a := f.do(t, "GET", "/devices/many?"+q.Encode()).is(t, 200)
		checkPage(t, "/devices/many", a.body)
		form := url.Values{}
		for _, m := range hidden.FindAllStringSubmatch(a.body, -1) {
			form.Add(m[1], html.UnescapeString(m[2]))
		}
		for i := 0; i < len(more); i += 2 {
			form.Set(more[i], more[i+1])
		}
		a = f.post(t, "/devices/many", form).is(t, http.StatusSeeOther)
		to := a.header.Get("Location")
		for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			if a = f.do(t, "GET", to).is(t, 200); !strings.Contains(a.body, ">running<") {
				checkPage(t, to, a.body)
				return a
			}
		}
		t.Fatalf("the job does not end: %s", a.body)
		return a
	}
	disabled := func() (all string) {
		t.Helper()
		yes := true
		found, _, err := f.registry.Devices.Devices(ctx, f.admin, org, devices.DeviceFilter{Disabled: &yes}, iam.Page{})
		must(t, err)
		for _, d := range found {
			all += d.ID + " "
		}
		return all
	}
	ask(url.Values{"do": {"disable"}, "device": {"sensor:a1", "sensor:b1"}}).says(t, "2 of 2 devices")
	if got := disabled(); got != "a1 b1 " {
		t.Errorf("those chosen: %s", got)
	}
	ask(url.Values{"do": {"enable"}, "all": {"yes"}, "name": {"a"}}).says(t, "2 of 2 devices")
	if got := disabled(); got != "b1 " {
		t.Errorf("all that are found: %s", got)
	}
	ask(url.Values{"do": {"disable"}, "all": {"yes"}, "search": {"A2"}, "state": {"offline"}}).says(t, "1 of 1 devices")
	if got := disabled(); got != "a2 b1 " {
		t.Errorf("all that a search finds: %s", got)
	}
	ask(url.Values{"do": {"restart"}, "device": {"sensor:a1"}}).says(t, "; 1 failed").says(t, ">failed<").says(t, ">a1</a>")
	ask(url.Values{"do": {"lock"}, "device": {"sensor:a1"}}, "reason", "stolen", "hours", "0")
	if locks, err := f.registry.Locks.Locks(ctx, f.admin, org); err != nil || len(locks) != 1 {
		t.Errorf("locks: %+v, %v", locks, err)
	}
	f.do(t, "GET", "/devices/jobs?org="+string(org)).is(t, 200).says(t, "Disabling devices").says(t, "Locking devices out").says(t, "a1 and 1 more").says(t, "all with name a")

	many := "/devices/many?org=" + string(org)
	f.do(t, "GET", many+"&do=disable").is(t, 400).says(t, "Select devices first")
	f.do(t, "GET", many+"&do=eat&all=yes").is(t, 403)
	f.post(t, "/devices/many", url.Values{"org": {string(org)}, "do": {"lock"}, "device": {"sensor:a1"}}).is(t, http.StatusUnprocessableEntity).says(t, "Reason must explain")
	f.becomes(t, org, "PD_READER_USER")
	if a := f.do(t, "GET", "/devices?org="+string(org)).is(t, 200); strings.Contains(a.body, "checkbox") {
		t.Error("a reader can choose devices")
	}
	f.do(t, "GET", many+"&do=disable&all=yes").is(t, 403)
	f.post(t, "/devices/many", url.Values{"org": {string(org)}, "do": {"delete"}, "all": {"yes"}}).is(t, http.StatusForbidden)
}
