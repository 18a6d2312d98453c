package alarm

import (
	"path"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/zones"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

func TestMessageIsEnoughToActOn(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.exec(`UPDATE device SET info = '{"description":"Ice cream","descriptiveLocation":"Back room"}' WHERE id = 'a'`)
	s.group("altona", "fridge:a")
	s.group("rival", "fridge:a")
	s.exec(`UPDATE resource_group SET name = 'Altona shop' WHERE id = 'altona'`)
	displays := map[string]history.Display{"celsius": {Label: "Temperature", Unit: "°C", Decimals: new(1)}}
	require.OK(t, s.History.SetTypeDisplays(t.Context(), s.admin, s.org, "fridge", displays))
	s.add("boss", cook, alert.Contact{Options: alert.Options{Hours: "00:00-24:00 Asia/Tokyo", Groups: []string{"altona"}}})
	s.add("chat", chat, alert.Contact{})
	s.edit(func(r *Rule) { r.Escalate = []Step{{time.Minute, "boss"}} })
	s.flap(8.04, 0.1+0.2+12)
	s.run(time.Minute)

	raised := s.alarms()[0].Raised.In(require.Value(zones.Load("Asia/Tokyo"))).Format("2006-01-02 15:04:05 JST")
	mail := s.wantTitles(cook, "Frost alarm not acknowledged: R on Ice cream (fridge:a), Temperature 12.3 °C")
	s.wantText(mail, "Groups: Altona shop", "Place: Back room", "Reading now: 12.3 °C", "Reading when raised: 8.04 °C", raised, "Temperature above 8 °C")
	s.wantNoText(mail, "keepmq alarm", "rival")
	s.wantText(s.wantTitles(chat, "Alarm: R on Ice cream (fridge:a), Temperature 8.04 °C"), "Groups: Altona shop, rival.", raised)

	link := s.mails.All(cook)[0].Path("/ack/")
	page := require.Value(s.Linked(t.Context(), s.org, s.alarms()[0].ID, path.Base(link)))
	if page.Latest != "12.3 °C" || page.Device.Name != "Ice cream" || len(page.Device.Groups) != 1 {
		t.Errorf("%+v", page)
	}
}

func TestMessageShowsAFormulasInputs(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	displays := map[string]history.Display{
		"celsius": {Formula: &reading.Formula{Text: "supply - `return` + metadata.offset"}},
		"supply":  {Label: "Supply", Unit: "°C"},
	}
	require.OK(t, s.History.SetTypeDisplays(t.Context(), s.admin, s.org, "fridge", displays))
	s.exec(`UPDATE device SET metadata = '{"offset":0.5}' WHERE id = 'a'`)
	s.add("cook", cook, alert.Contact{})
	for channel, value := range map[string]float64{"supply": 50, "return": 41, "other": 77} {
		s.record(named("fridge:a", channel, untimed(s.second, value)))
	}
	s.flap(9)
	mail := s.wantTitles(cook, "KeepMQ alarm: R on fridge:a, celsius 9")
	s.wantText(mail, "Input Supply: 50 °C", "Input return: 41", "Input metadata.offset: 0.5")
	s.wantNoText(mail, "Input other")
}

func TestCountIsEscalatedAndAcknowledgedByItsLink(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	fridges := s.fridges(30)
	s.group("altona", fridges[:8]...)
	s.add("boss", cook, alert.Contact{Options: alert.Options{Groups: []string{"altona"}}})
	s.edit(func(r *Rule) { r.Escalate = []Step{{time.Minute, "boss"}} })
	s.sendEach(fridges, 9)
	s.run(80 * time.Second)
	s.wantTitles(cook, "Frost alarm not acknowledged: R on fridge:f000000, celsius 9", "Frost alarm not acknowledged: R, 7 alarms")
	link := s.mails.All(cook)[1].Path("/ack/")
	id, proof := path.Base(path.Dir(link)), path.Base(link)

	s.wantCode(s.AcknowledgeLinked(t.Context(), s.org, id, proof[1:], ""), errs.NotFound)
	s.wantCode(s.AcknowledgeLinked(t.Context(), "theirs", id, proof, ""), errs.NotFound)
	require.OK(t, s.Devices.ChangeGroupDevices(t.Context(), s.admin, s.org, "altona", nil, names(fridges[7])))
	if page := require.Value(s.Linked(t.Context(), s.org, id, proof)); page.Active != 6 || len(page.Devices) != 6 {
		t.Errorf("%+v", page)
	}
	s.wantRows(0, `alarm WHERE state = 'acknowledged'`)
	require.OK(t, s.AcknowledgeLinked(t.Context(), s.org, id, proof, ""))
	s.wantRows(6, `alarm WHERE state = 'acknowledged'`)

	s.sendEach(fridges, 1)
	s.run(5 * time.Second)
	if page := require.Value(s.Linked(t.Context(), s.org, id, proof)); page.State != Cleared {
		t.Errorf("%+v", page)
	}
	s.set("boss", func(c *alert.Contact) { c.Address = "next@example.com" })
	s.wantCode(s.AcknowledgeLinked(t.Context(), s.org, id, proof, ""), errs.NotFound)
}

func TestQuoteStaysBeyondTheLimit(t *testing.T) {
	t.Parallel()
	r := Rule{Above: new(8.0), Below: new(-1000.0)}
	for value, want := range map[float64]string{8.04: "8.04", 7.96: "8.0", 8.00001: "8.00001", 12.34: "12.3", -1000.004: "-1,000.004"} {
		if got := r.quote(history.Display{Decimals: new(1)}, pointOf(value, 0, "")); got != want {
			t.Errorf("%v is shown as %q, want %q", value, got, want)
		}
	}
	if got := r.quote(history.Display{}, pointOf(0.30000000000000004, 0, "")); got != "0.3" {
		t.Errorf("got %q", got)
	}
}
