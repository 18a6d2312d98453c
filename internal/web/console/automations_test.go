package console_test

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/automation"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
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

func TestAutomationPagesSayWhatIsSwitchedOff(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org, service := t.Context(), f.first.Org.ID, f.services.Automations
	_, err := f.alarms.History.Configure(ctx, f.admin, org, history.Change{Enabled: new(true)})
	require.OK(t, err)
	_, err = f.alarms.Create(ctx, f.admin, org, alarm.Rule{Name: "Door", Channel: "door", Equals: "ajar"})
	require.OK(t, err)
	x, err := service.Create(ctx, f.admin, org, automation.Definition{
		Name: "lamp", OnAlarm: "Door", State: `{"on":true}`, UntilCleared: `{"on":false}`, Type: "sensor",
	})
	require.OK(t, err)
	run, err := service.Start(ctx, f.admin, org, x.ID, "", false)
	require.OK(t, err)
	working, stop := context.WithTimeout(ctx, time.Minute)
	var worker sync.WaitGroup
	worker.Go(func() { service.Run(working) })
	for err == nil && run.State == automation.Running && sleep.For(working, 10*time.Millisecond) {
		run, err = service.RunOf(ctx, f.admin, org, x.ID, run.ID)
	}
	stop()
	worker.Wait()
	require.OK(t, err)

	one := "/automations/" + x.ID
	checkPage(t, "paused", f.postQuery(t, one, "do=pause").is(t, 200).says(t, "switches off the devices").body)
	checkPage(t, "deleted", f.postQuery(t, one, "do=delete").is(t, 200).says(t, "switches off the devices").says(t, "No automations yet").body)
}
