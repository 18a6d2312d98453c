package console_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/notify/alert"
)

func TestSentenceIsShownAsItWasSaved(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.withReading(t)
	for _, tt := range []struct{ is, typed, shown, name string }{
		{"above", "-15,5", "-15.5", "celsius above -15.5"},
		{"below", "0", "0", "celsius below 0"},
		{"outside", "8 to 2", "2 to 8", ""},
		{"outside", "-20 - -15", "-20 to -15", ""},
		{"equals", "door open", "door open", "celsius matching the rule"},
		{"rate", "2", "2", ""},
		{"silent", "10 min", "10m", "celsius silent for 10m"},
	} {
		form, name := "channel=celsius&is="+tt.is+"&value="+url.QueryEscape(tt.typed), tt.name
		if name == "" {
			name = tt.typed
			form += "&name=" + url.QueryEscape(name)
		}
		f.postQuery(t, "/alarms", form).is(t, http.StatusSeeOther)
		f.page(t, "/alarm-rule?name="+url.QueryEscape(name)+"&").says(t, `value="`+tt.is+`" selected`).says(t, `value="`+tt.shown+`"`)
	}
	f.postQuery(t, "/alarms", "channel=celsius&is=outside&value=8").is(t, 422).says(t, "Value must be two numbers")
	f.postQuery(t, "/alarms", "channel=celsius&is=outside&value=2+to+3&hysteresis=1").is(t, 422).says(t, "Hysteresis must be at most half")
}

func TestRuleTellsAnAddress(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.withReading(t)
	contacts := func() []*alert.Recipient {
		all, err := f.alerts.Contacts(t.Context(), f.admin, f.first.Org.ID)
		require.OK(t, err)
		return all
	}
	before := len(contacts())
	const rule = "channel=celsius&is=above&value=8&hours="
	f.postQuery(t, "/alarms", rule+"&do=preview&notify1=ann@example.com").is(t, http.StatusOK).says(t, "Who will be told: ann@example.com")
	f.postQuery(t, "/alarms", rule+"&notify1=ann@example.com&notify2=nobody").is(t, 422).says(t, "no contact")
	if len(contacts()) != before {
		t.Fatal("a preview or a refused rule has left a contact")
	}
	f.postQuery(t, "/alarms", rule+"&name=A&notify1=ann@example.com&after1=5+min&escalate1=Ann@example.com").is(t, http.StatusSeeOther)
	f.postQuery(t, "/alarms", rule+"&name=B&notify1=ANN@example.com").is(t, http.StatusSeeOther)
	all := contacts()
	if len(all) != before+1 {
		t.Fatalf("one address has made %d contacts", len(all)-before)
	}
	for _, c := range all {
		if c.Address == "ann@example.com" && c.Gets != alert.GetsNamed {
			t.Errorf("the address gets %q, and not only the rules that name it", c.Gets)
		}
	}
	f.page(t, "/alarm-rule?name=B&").says(t, `name="notify1" type="text" value="ann@example.com"`)
	f.page(t, "/alarms?").says(t, "ann@example.com").omits(t, alert.AddressPrefix)
	f.page(t, "/contacts?").says(t, ">ann@example.com</a>")

	// A pager's address is its key, so it is not for everybody who sees alarms.
	_, err := f.alerts.SetEmails(t.Context(), f.admin, f.first.Org.ID, []string{"pager-key@example.com"})
	require.OK(t, err)
	f.becomes(t, f.first.Org.ID, "viewer")
	for _, path := range []string{"/alarms?", "/contacts?", "/alarms/explain?rule=A&device=sensor-1&"} {
		f.page(t, path).says(t, alert.AddressPrefix).omits(t, "ann@example.com").omits(t, "pager-key")
	}
}
