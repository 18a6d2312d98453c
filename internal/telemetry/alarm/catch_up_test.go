package alarm

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/chat/chattest"
)

const (
	cook = "cook@example.com"
	chat = "/chat/kitchen"
	hook = "/hook/tickets"
)

// flap sends values of fridge:a, some seconds apart.
func (s *shop) flap(values ...float64) {
	for _, value := range values {
		s.send("fridge:a", value)
		s.run(5 * time.Second)
	}
}

func TestOutageIsFoldedForPeople(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("cook", cook, alert.Contact{})
	s.add("chat", chat, alert.Contact{})
	s.add("hook", hook, alert.Contact{})
	s.add("brief", "brief@example.com", alert.Contact{SkipCleared: true})
	s.away(true)
	s.flap(9, 1, 12)
	s.away(false)
	s.run(time.Minute)
	s.wantText(s.wantTitles(cook, "KeepMQ alarm: R on fridge:a, celsius 12"), "also in alarm from", "(9)")
	s.wantText(s.wantTitles(chat, "Alarm: R on fridge:a, celsius 12"), "also in alarm from")

	s.flap(1)
	s.away(true)
	s.flap(20, 2)
	s.away(false)
	s.run(time.Minute)
	const cameAndWent = "KeepMQ alarm raised and cleared: R on fridge:a, celsius 2"
	last := s.wantTitles(cook, "KeepMQ alarm: R on fridge:a, celsius 12", "KeepMQ alarm cleared: R on fridge:a, celsius 1", cameAndWent)
	s.wantText(last, "Reading when raised: 20")
	s.wantTitles("brief@example.com", "KeepMQ alarm: R on fridge:a, celsius 12", cameAndWent)
	const opened, cleared = "alert.opened fridge:a", "alert.cleared fridge:a"
	s.wantTitles(hook, opened, cleared, opened, cleared, opened, cleared)
}

// The next alarm is muted, so no message about it could correct a late all-clear.
func TestLateAllClearYieldsToAMutedAlarm(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("cook", cook, alert.Contact{})
	s.flap(9)
	s.away(true)
	s.flap(1)
	s.mute(s.admin, Mute{Rule: "R"}, time.Hour)
	s.flap(12)
	s.away(false)
	s.run(time.Minute)
	s.wantTitles(cook, "KeepMQ alarm: R on fridge:a, celsius 9")
	s.flap(2)
	s.wantTitles(cook, "KeepMQ alarm: R on fridge:a, celsius 9", "KeepMQ alarm cleared: R on fridge:a, celsius 2")
}

func TestLongOutageEndsWithinAMinute(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("cook", cook, alert.Contact{})
	s.add("chat", chat, alert.Contact{})
	s.away(true)
	fridges := s.fridges(15)
	s.sendEach(fridges, 9)
	for range 10 {
		s.wait(time.Hour)
		s.deliver()
	}
	s.requests = 0
	s.run(3 * time.Minute)
	if s.requests > 6 {
		t.Errorf("%d probes in three minutes", s.requests)
	}
	if c := require.Value(s.Alerts.Contact(t.Context(), s.admin, s.org, "cook")); !strings.Contains(c.Warning, "did not arrive") {
		t.Errorf("the warning is %q", c.Warning)
	}
	s.wantRows(2, `alert WHERE rule = 'contact.failed'`)
	s.away(false)
	s.run(55 * time.Second)
	if mails, posts := len(s.got(cook)), len(s.got(chat)); mails != len(fridges) || posts != len(fridges) {
		t.Errorf("%d e-mails and %d posts for %d alarms", mails, posts, len(fridges))
	}
}

func TestNewDestinationHearsOfStandingAlarms(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("on-call", cook, alert.Contact{})
	s.add("chat", chat, alert.Contact{})
	s.flap(9)
	s.set("on-call", func(c *alert.Contact) { c.Address = "bert@example.com" })
	s.set("chat", func(c *alert.Contact) { s.pointAt(c, "/chat/other") })
	s.run(10 * time.Second)
	s.set("on-call", func(c *alert.Contact) { c.Severity = alert.Medium }) // no new destination
	s.run(10 * time.Second)
	s.flap(1)
	s.wantTitles(cook, "KeepMQ alarm: R on fridge:a, celsius 9")
	s.wantTitles("bert@example.com", "KeepMQ alarm: R on fridge:a, celsius 9", "KeepMQ alarm cleared: R on fridge:a, celsius 1")
	s.wantTitles("/chat/other", "Alarm: R on fridge:a, celsius 9", "Cleared: R on fridge:a, celsius 1")

	// Nobody gets a lone all-clear, as in Alertmanager's issue 878.
	s.flap(9)
	require.Value(s.Acknowledge(t.Context(), s.admin, s.org, s.alarms()[1].ID, ""))
	s.set("on-call", func(c *alert.Contact) { c.Address = "carl@example.com" })
	s.flap(9, 1)
	s.wantTitles("carl@example.com")
}

func TestNewDestinationHearsOfAStorm(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("on-call", cook, alert.Contact{})
	s.sendEach(s.fridges(30), 9)
	s.run(15 * time.Second)
	s.set("on-call", func(c *alert.Contact) { c.Address = "bert@example.com" })
	s.run(time.Minute)
	s.wantTitles("bert@example.com", "KeepMQ alarm: R, 30 alarms")
}

func TestBouncedAlarmIsSentAfterASuccess(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("cook", cook, alert.Contact{})
	s.mails.Refuse("550 5.1.1 no such user")
	s.flap(9)
	s.mails.Refuse("")
	s.run(time.Minute)
	s.wantTitles(cook)
	require.Value(s.Alerts.TestContact(t.Context(), s.admin, s.org, "cook"))
	s.run(5 * time.Second)
	s.wantTitles(cook, "KeepMQ test", "KeepMQ alarm: R on fridge:a, celsius 9")
}

func TestRefusedEventHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("hook", hook, alert.Contact{})
	s.answer(http.StatusBadRequest, "", "alert.resolved")
	s.flap(9, 1, 12)
	s.wantTitles(hook, "alert.opened fridge:a", "alert.opened fridge:a")
}

func TestLoneAlarmDuringAStorm(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("owner", cook, alert.Contact{})
	s.sendEach(s.fridges(30), 9)
	s.run(30 * time.Second)
	s.flap(11)
	s.run(45 * time.Second)
	s.wantText(s.wantTitles(cook, "KeepMQ alarm: R, 30 alarms", "KeepMQ alarm: R, 31 alarms"), "fridge:a at 11")
}

func TestEndOfACountIsNoAllClearForOthers(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("owner", cook, alert.Contact{})
	s.flap(9)
	fridges := s.fridges(30)
	s.sendEach(fridges, 9)
	s.run(15 * time.Second)
	s.sendEach(fridges, 1)
	s.run(5 * time.Second)
	s.wantTitles(cook, "KeepMQ alarm: R on fridge:a, celsius 9", "KeepMQ alarm: R, 30 alarms", "KeepMQ alarm: R, 1 still in alarm, 30 over")
}

func TestStandingAlarmFollowsItsRulesSeverity(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("boss", cook, alert.Contact{Severity: alert.High})
	s.flap(9)
	s.edit(func(r *Rule) { r.Severity = alert.High })
	s.run(5 * time.Second)
	s.wantText(s.wantTitles(cook, "KeepMQ alarm: R on fridge:a, celsius 9"), "Severity: high")
}

func TestBouncingSubscriptionIsReported(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.customer("ann", "owner", alert.Now, "fridge:a")
	s.mails.Refuse("550 5.1.1 no such user")
	s.flap(9)
	s.wantRows(1, `alert WHERE rule = 'contact.failed'`)
}

func TestDeletedDiscordWebhookIsDisabled(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("discord", "/api/webhooks/1/x", alert.Contact{Format: "discord"})
	s.answer(http.StatusNotFound, `{"message": "Unknown Webhook", "code": 10015}`, "")
	s.flap(9, 1, 9)
	s.run(time.Minute)
	if c := require.Value(s.Alerts.Contact(t.Context(), s.admin, s.org, "discord")); !c.Disabled || s.requests != 1 {
		t.Errorf("disabled: %v, after %d requests", c.Disabled, s.requests)
	}
}

func (s *shop) addPhone(number string, dailyCap int) {
	c := alert.Contact{Format: "sms", Address: number, Provider: alert.Provider{Account: chattest.TwilioAccount, From: chattest.TwilioFrom}}
	c.Token, c.DailyCap = secret.New(chattest.TwilioToken), dailyCap
	s.add("phone", "", c)
}

func TestBlockedSMSIsNotDelivered(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.addPhone(chattest.UnregisteredNumber, 0)
	require.Value(s.Alerts.TestContact(t.Context(), s.admin, s.org, "phone"))
	s.flap(9)
	s.run(time.Minute)
	all := require.Value(s.Alerts.ContactDeliveries(t.Context(), s.admin, s.org, "phone", "", 10))
	for _, d := range all {
		if d.State != alert.Failed || !strings.Contains(d.Error, "10DLC") {
			t.Errorf("%+v", d)
		}
	}
	if sent := s.twilio.Messages(); len(all) != 2 || len(sent) != 2 {
		t.Errorf("%d deliveries, %d SMS", len(all), len(sent))
	}
	s.wantRows(1, `alert WHERE rule = 'contact.failed'`)
}

func TestCappedPhoneCatchesUp(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.addPhone("+12025550123", 1)
	s.flap(9, 1, 10, 2)
	s.send("fridge:b", 11)
	s.run(30 * time.Second)
	s.set("phone", func(c *alert.Contact) { c.DailyCap = 10 })
	s.run(5 * time.Second)
	var got []string
	for _, m := range s.twilio.Messages() {
		title, _, _ := strings.Cut(m.Text, ",")
		got = append(got, title)
	}
	if fmt.Sprint(got) != "[Alarm: R on fridge:a Cleared: R on fridge:a Alarm: R on fridge:b]" {
		t.Errorf("got %q", got)
	}
}

func TestCountNamesTheWorstThatStand(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("owner", cook, alert.Contact{})
	fridges := s.fridges(40)
	s.sendEach(fridges, 9)
	s.send(fridges[37], 20)
	s.run(15 * time.Second)
	s.wantText(s.wantTitles(cook, "KeepMQ alarm: R, 40 alarms"), "Among them: fridge:f000037 at 20, ")

	s.sendEach(fridges[:39], 1)
	s.flap(11)
	s.run(45 * time.Second)
	last := s.wantTitles(cook, "KeepMQ alarm: R, 40 alarms", "KeepMQ alarm: R, 2 of 41 alarms not ended")
	s.wantText(last, "Among them: fridge:a at 11, fridge:f000039 at 9 Condition")
}

func TestTemplateSaysWhatIsOutdated(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add("tickets", hook, alert.Contact{Format: "template", Provider: alert.Provider{Template: "{{title}}", ContentType: "text/plain"}})
	s.away(true)
	s.flap(9, 1, 12)
	s.away(false)
	s.run(time.Minute)
	var got []string
	for _, n := range s.got(hook) {
		got = append(got, n.text)
	}
	want := "Alarm: R on fridge:a, celsius 9 (outdated); Cleared: R on fridge:a, celsius 1 (outdated); Alarm: R on fridge:a, celsius 12"
	if strings.Join(got, "; ") != want {
		t.Errorf("got %q", got)
	}
}

// A device changes hands while its all-clear waits, and raises an alarm for its next customer.
func TestLateAllClearTellsNothingOfTheNextCustomer(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.group("altona", "fridge:a", "fridge:b")
	s.add("chat", chat, alert.Contact{Options: alert.Options{Groups: []string{"altona"}}})
	s.flap(9)
	s.away(true)
	s.flap(1)
	require.OK(t, s.Devices.ChangeGroupDevices(t.Context(), s.admin, s.org, "altona", nil, names("fridge:a")))
	s.flap(12)
	s.away(false)
	s.run(time.Minute)
	s.wantNoText(s.wantTitles(chat, "Alarm: R on fridge:a, celsius 9", "Cleared: R on fridge:a"), "again")
	s.flap(2)
	s.wantTitles(chat, "Alarm: R on fridge:a, celsius 9", "Cleared: R on fridge:a")
}
