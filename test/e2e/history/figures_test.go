package history

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/test/framework/fixture"
)

// A kettle that is quiet at 0 and a utility's load profile, through the command line and so the API.
func TestFiguresOfAQuery(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	day := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -3)
	var events []string
	for second := int64(-86400); second < 2*86400; second += 10 {
		switch at := day.Unix() + second; {
		case (second+86400)%21600 <= 240:
			events = append(events, fmt.Sprintf(`{"ts": %d, "power": %d}`, at, 1000*min(240-(second+86400)%21600, 1)))
		case second%900 == 300:
			events = append(events, fmt.Sprintf(`{"ts": %d, "kwh": %d}`, at, 1+(second+86400)/900%2))
		}
	}
	d.Send("[" + strings.Join(events, ",") + "]")
	d.Await("the readings are recorded", func() bool {
		out, err := d.Command("history", "list", "sensor-1").Output()
		return err == nil && regexp.MustCompile(`(?s)kwh.*no counter: --kind amount.*every 10s and quiet at 0 \(assumed\)`).Match(out)
	})
	query := func(want, channel string, length time.Duration, flags ...string) {
		t.Helper()
		args := []string{"history", "query", "sensor-1", channel, "--since", day.Format(time.RFC3339), "--until", day.Add(length).Format(time.RFC3339)}
		d.Keepmq(want, append(append(args, "--zone", "UTC"), flags...)...)
	}
	query(`11\.111111 +0 +1000 +100`, "power", 24*time.Hour, "--step", "1d")
	query(`33\.333333 `, "power", 2*time.Hour, "--step", "1d")
	query(`960 `, "power", 24*time.Hour, "--step", "1d", "--average", "readings")
	query(`SUM.*\n.* 144 `, "kwh", 24*time.Hour, "--figure", "sum")
	query("give the channel the kind amount", "kwh", 24*time.Hour, "--figure", "consumption")
	query("write average, sum or consumption", "kwh", time.Hour, "--figure", "median")
	d.Keepmq("amount", "type", "channel", "sensor", "kwh", "--kind", "amount")
	query(`CONSUMPTION.*\n.* 144\s*\n`, "kwh", 24*time.Hour, "--figure", "consumption", "--step", "1d")
	query(`288 +covers 66\.\d%, doubtful`, "kwh", 72*time.Hour, "--figure", "consumption")
}

// A type's first unit follows on the one that its devices name, as a preset's do.
func TestAFirstUnitFollowsTheNamedOne(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.Send(`{"power": "412 W"}`)
	d.Await("the unit is known", func() bool {
		out, err := d.Command("history", "list", "sensor-1").Output()
		return err == nil && strings.Contains(string(out), "412 W")
	})
	d.Keepmq("Overload", "alarm", "rule", "create", "Overload", "--type", "sensor", "--channel", "power", "--above", "2000")
	d.Keepmq("were converted", "type", "channel", "sensor", "power", "--unit", "kW")
	d.Keepmq("^CHANNEL", "type", "channel", "sensor", "power", "--scale", "0.001") // which changes nothing for such devices
	d.Keepmq("above 2 kW", "alarm", "rule", "list")
	d.Send(`{"power": "1.5 kW"}`, `{"end": 1}`)
	d.Recorded("sensor-1", "end", 1)
	d.Keepmq(`(?s) 0\.412\n.* 1\.5\n`, "history", "query", "sensor-1", "power")
}

func TestFiguresThatMeanNothing(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.Keepmq("", "type", "channel", "sensor", "gear", "--kind", "state")
	d.Send(`{"mode": "eco", "gear": 3}`)
	d.Recorded("sensor-1", "gear", 1)
	for _, figure := range []string{"average", "sum", "consumption"} {
		d.Keepmq(`"mode" has texts.*no `+figure, "history", "query", "sensor-1", "mode", "--figure", figure)
	}
	d.Keepmq(`"mode" has texts`, "history", "query", "sensor-1", "mode", "--step", "1h")
	d.Keepmq("eco", "history", "query", "sensor-1", "mode")
	d.Keepmq("kind state, so its consumption means nothing", "history", "query", "sensor-1", "gear", "--figure", "consumption")
}
