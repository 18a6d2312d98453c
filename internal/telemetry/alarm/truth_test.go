package alarm

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/notify/alert"
)

var truthSeeds = flag.Int("truth.seeds", 3, "how many random runs TestLastMessageIsTrue makes")

const (
	closedHours = "Sun 12:00-13:00 UTC" // the runs are on a Monday
	escalation  = 20 * time.Second
)

// A reader is the model of one contact.
type reader struct {
	name, pattern    string
	destinations     []string // the last is the present one
	disabled, closed bool
	escalated        bool    // it is only told by the rule's escalation
	owed             []Alarm // those that were raised while it could be told
}

func (r *reader) destination() string { return r.destinations[len(r.destinations)-1] }

// A night is one random run.
type night struct {
	*shop
	random  *rand.Rand
	readers []*reader

	down bool
	log  []string
}

// After each quiet minute, what every reachable contact has last heard agrees with the alarms, and no outage has hidden one.
// Alertmanager's users have reported each way of getting that wrong: issues 878, 2265, 2398 and 2510.
func TestLastMessageIsTrue(t *testing.T) {
	for seed := range uint64(*truthSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			n := &night{shop: newShop(t), random: rand.New(rand.NewPCG(seed, 110))}
			n.readers = []*reader{
				{name: "cook", pattern: "cook%d@example.com"},
				{name: "chat", pattern: "/chat/%d"},
				{name: "program", pattern: "/hook/%d"},
				{name: "boss", pattern: "boss%d@example.com", escalated: true},
			}
			for _, r := range n.readers {
				r.destinations = []string{fmt.Sprintf(r.pattern, 0)}
				n.add(r.name, r.destination(), alert.Contact{})
			}
			n.edit(func(r *Rule) { r.Escalate = []Step{{escalation, "boss"}} })
			for range 8 {
				for range 3 + n.random.IntN(8) {
					n.step()
					n.wait(time.Second)
					n.run(time.Duration(n.random.IntN(3)) * 5 * time.Second)
				}
				n.down = n.down && n.random.IntN(3) == 0
				n.away(n.down)
				n.note("a quiet minute; away: %v", n.down)
				began := n.now()
				n.run(time.Minute)
				n.verify(began)
			}
		})
	}
}

func (n *night) note(format string, args ...any) {
	n.log = append(n.log, n.now().UTC().Format(time.TimeOnly)+" "+fmt.Sprintf(format, args...))
}

func (n *night) standing(source string) (Alarm, bool) {
	all := n.alarms()
	i := slices.IndexFunc(all, func(a Alarm) bool { return a.Source == source && a.State != Cleared })
	if i < 0 {
		return Alarm{}, false
	}
	return all[i], true
}

func (n *night) step() {
	source := []string{"fridge:a", "fridge:b"}[n.random.IntN(2)]
	r := n.readers[n.random.IntN(len(n.readers))]
	switch choice := n.random.IntN(20); {
	case choice < 9:
		n.toggle(source)
	case choice < 13:
		n.down = !n.down
		n.note("away: %v", n.down)
		n.away(n.down)
	case choice == 13:
		n.note("mute")
		n.mute(n.admin, Mute{Rule: "R"}, 30*time.Second+time.Duration(n.random.IntN(2))*time.Minute)
	case choice == 14:
		if a, found := n.standing(source); found {
			n.note("acknowledge %s", source)
			require.Value(n.Acknowledge(n.t.Context(), n.admin, n.org, a.ID, ""))
		}
	case choice == 15:
		r.destinations = append(r.destinations, fmt.Sprintf(r.pattern, len(r.destinations)))
		n.note("%s moves to %s", r.name, r.destination())
		n.set(r.name, func(c *alert.Contact) { n.pointAt(c, r.destination()) })
	case choice == 16:
		r.disabled = !r.disabled
		n.note("%s disabled: %v", r.name, r.disabled)
		n.set(r.name, func(c *alert.Contact) { c.Disabled = r.disabled })
	case choice == 17:
		r.closed = !r.closed
		n.note("%s closed: %v", r.name, r.closed)
		n.set(r.name, func(c *alert.Contact) { c.Hours = map[bool]string{true: closedHours}[r.closed] })
	default:
		n.note("restart")
		n.Alerts = alert.New(n.Alerts.Config)
		n.restart(1)
	}
}

func (n *night) toggle(source string) {
	if _, found := n.standing(source); found {
		n.note("%s clears", source)
		n.send(source, 1)
		return
	}
	n.note("%s is raised", source)
	n.send(source, 9)
	a, _ := n.standing(source)
	for _, r := range n.readers {
		if a.MutedUntil.IsZero() && !r.disabled && !r.closed && !r.escalated {
			r.owed = append(r.owed, a)
		}
	}
}

// verify checks the readers that were reachable since the quiet minute began.
func (n *night) verify(began time.Time) {
	for _, r := range n.readers {
		if n.down || r.disabled || r.closed {
			continue
		}
		for _, source := range []string{"fridge:a", "fridge:b"} {
			notes := slices.DeleteFunc(n.got(r.destination()), func(x note) bool { return !strings.Contains(x.title, source) })
			believes := len(notes) > 0 && !notes[len(notes)-1].saysCleared()
			a, stands := n.standing(source)
			if believes && !stands {
				n.fail("%s believes in an alarm of %s that has cleared: %q", r.name, source, notes)
			}
			if !believes && a.State == Active && a.MutedUntil.IsZero() && !a.escalateFrom.After(began) {
				n.fail("%s does not know of the alarm of %s: %q", r.name, source, notes)
			}
		}
		var all string
		for _, destination := range r.destinations {
			all += strings.Join(strings.Fields(fmt.Sprint(n.got(destination))), " ")
		}
		for _, a := range r.owed {
			mentioned := strings.Contains(all, a.ID) || strings.Contains(all, a.Raised.Local().Format(time.DateTime))
			if !mentioned && !strings.Contains(all, a.Raised.UTC().Format(time.DateTime)) {
				n.fail("%s has never heard of the alarm of %s at %v", r.name, a.Source, a.Raised.UTC())
			}
		}
	}
}

func (n *night) fail(format string, args ...any) {
	n.t.Helper()
	n.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(n.log, "\n"))
}
