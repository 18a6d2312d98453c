package console_test

import (
	"net/http"
	"testing"
)

func TestAutomationPages(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := "?org=" + string(f.first.Org.ID)
	checkPage(t, "none", f.do(t, "GET", "/automations"+org).is(t, 200).says(t, "No automations yet").body)
	for _, kinds := range []string{"days&does=state", "monthly&does=report", "once", "cron", "on_clear"} {
		checkPage(t, kinds, f.do(t, "GET", "/automations/form"+org+"&when="+kinds).is(t, 200).body)
	}
	f.do(t, "GET", "/automations/form"+org+"&when=on_alarm").is(t, 200).says(t, "Muting an alarm does not stop")

	const form = "name=<b>on&when=days&does=command&at=18:00&zone=Europe/Berlin&command=switch&type=sensor"
	f.postQuery(t, "/automations/form", form).is(t, 422).says(t, "a day").says(t, "Europe/Berlin")
	f.postQuery(t, "/automations/form", form+"&days=sat&grace=1 h").is(t, http.StatusSeeOther)
	list := f.do(t, "GET", "/automations"+org).is(t, 200).says(t, "&lt;b&gt;on").says(t, "sat at 18:00")
	id := list.matches(`href="/automations/([0-9a-f-]{36})`)[0]
	one := "/automations/" + id
	f.postQuery(t, one, "do=run").is(t, http.StatusSeeOther)
	checkPage(t, "one", f.do(t, "GET", one+org).is(t, 200).says(t, "Next").says(t, "manual").body)

	f.postQuery(t, one, "do=pause").is(t, http.StatusSeeOther)
	f.do(t, "GET", "/automations/form"+org+"&id="+id).is(t, 200).says(t, `value="sat" checked`)
	f.postQuery(t, "/automations/form", form+"&days=sun&id="+id).is(t, http.StatusSeeOther)
	f.do(t, "GET", one+org).is(t, 200).says(t, "sun at 18:00").says(t, "Resume")
	f.postQuery(t, one, "do=delete").is(t, http.StatusSeeOther)
	f.do(t, "GET", one+org).is(t, http.StatusNotFound)
}
