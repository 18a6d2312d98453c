package hub

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Limits of one round, which holds up all other changes while it writes.
const (
	maxWrites = 500
	maxSends  = 100
)

const (
	reasonSilent      = "it took the configuration, and has not reported since"
	reasonGone        = "it went offline before the end of the soak, and has not returned"
	reasonUndelivered = "it went offline before it got the configuration"
	reasonRestored    = "it was restored from a backup; resume it if this revision is still wanted"
)

// A round is one step of one fleet. decide reads a snapshot and changes only the round's
// memory, and write stores the difference.
type round struct {
	*Service
	snapshot *store.Tx // during decide
	now      time.Time
	renderer renderer
	verdicts verdicts

	fleet   fleet
	before  fleet
	members []member
	rows    int // that the fleet has stored, including devices that have left
	sends   []*member
	restart bool // the phases begin again
}

func (r *round) decide(ctx context.Context) error {
	for i := range r.members {
		r.admit(&r.members[i])
	}
	r.restartPhases()
	for i := range r.members {
		m := &r.members[i]
		if m.stale {
			r.check(m)
		}
		if err := r.observe(ctx, m); err != nil {
			return err
		}
	}
	if r.fleet.state != Running {
		return nil
	}
	t := newTally()
	for i := range r.members {
		t.add(r.members[i].progress, 1)
	}
	if reason := r.trouble(t); reason != "" {
		r.fleet.state, r.fleet.reason = Halted, reason
		return nil
	}
	if len(r.unsaved()) > maxWrites { // the counts are ahead of what will be stored
		return nil
	}
	if t.all[Checking] == 0 {
		r.fleet.checked = true
	}
	if r.fleet.checked {
		r.advance(t)
		return r.choose(ctx, t)
	}
	return nil
}

// admit handles a device that joins the fleet, or that the fleet may no longer configure.
func (r *round) admit(m *member) {
	state, reason := m.outside()
	replaced := (m.sent || m.state == Current) && m.digest != m.wantedDigest // between two rounds, by hand or by another fleet
	switch {
	case state != "":
		m.enter(state, reason, r.now)
		m.progress = progress{state: m.state, reason: m.reason, changed: m.changed}
	case m.state == "" || isOutside(m.state) || replaced:
		m.progress = progress{state: Waiting, stale: true, phased: !r.fleet.checked, changed: r.now}
	}
}

// restartPhases begins the phases again when, after the last one, several configured
// devices are to change at once, as through a file of values. A single device needs no
// phases, and neither do new ones, which have nothing to lose.
func (r *round) restartPhases() {
	if !r.fleet.checked || !r.fleet.lastPhase() {
		return
	}
	var changing []*member
	for i := range r.members {
		if m := &r.members[i]; m.stale && m.wanted > 0 {
			if x, err := m.render(r.renderer); err == nil && x.digest != m.digest && x.digest != m.wantedDigest {
				changing = append(changing, m)
			}
		}
	}
	if len(changing) < 2 || r.fleet.schedule.Phases() == 1 {
		return
	}
	r.restart, r.fleet.phase, r.fleet.ignoreWindow = true, 1, false
	for i := range r.members {
		if m := &r.members[i]; m.state == Healthy || m.state == Failed {
			m.phased, m.stored.phased = false, false // write does this in one statement
		}
	}
}

// check brings a stale device up to date with its template and values, if its rendering
// has been parsed.
func (r *round) check(m *member) {
	x, err := m.render(r.renderer)
	mistake, parsed := r.verdicts[x.digest]
	switch {
	case err != nil:
		m.enter(Invalid, errs.Message(err), r.now)
	case x.digest == m.digest:
		m.stale = false
		return
	case x.digest == m.wantedDigest && m.outcome == Applied: // so going back parses only what has moved
		m.enter(Current, "", r.now)
	case !parsed:
		return
	case mistake != "":
		m.enter(Invalid, safetext.Ellipsis(mistake, 1000), r.now)
	default:
		m.enter(Waiting, "", r.now)
	}
	m.digest, m.stale, m.sent = x.digest, false, false
	m.phased = !r.fleet.checked || !r.fleet.lastPhase()
}

// observe follows a device that has been given its configuration.
func (r *round) observe(ctx context.Context, m *member) error {
	if m.stale || !m.sent || m.state == Skipped {
		return nil
	}
	since := m.changed
	if since.Before(r.started) { // no device could report while the server was down
		since = r.started
	}
	overdue := r.now.Sub(since) > r.fleet.schedule.Timeout()
	switch {
	case m.outcome == RolledBack:
		m.enter(Failed, "it rolled back: "+m.outcomeReason, r.now)
	case m.outcome == Applied && (m.state == OnTrial || m.state == Waiting):
		m.enter(Watching, "", r.now)
		return r.watch(ctx, m, r.now)
	case m.outcome == Applied && (m.reason == reasonSilent || m.reason == reasonGone) && r.online(m.device):
		m.enter(Watching, "", r.now) // it was only late
	case m.state == Watching:
		return r.watch(ctx, m, since)
	case m.state == OnTrial && (overdue || r.fleet.state != Running && !r.online(m.device)):
		report, err := r.report(ctx, m)
		if err != nil {
			return err
		}
		if report.Progress == Pending && !r.online(m.device) {
			m.enter(Waiting, reasonUndelivered, r.now)
		} else if overdue {
			m.enter(Failed, reasonSilent, r.now)
		}
	}
	return nil
}

// watch judges a device at the end of its soak. The agent keeps a version with a wrong
// register or an unplugged source, so new problems count here.
func (r *round) watch(ctx context.Context, m *member, since time.Time) error {
	soak := r.fleet.schedule.Soak()
	switch {
	case soak == 0:
		m.enter(Healthy, "", r.now)
		return nil
	case r.now.Sub(m.changed) < soak:
		return nil
	case !r.online(m.device):
		if r.now.Sub(since) > soak+r.fleet.schedule.Timeout() {
			m.enter(Failed, reasonGone, r.now)
		}
		return nil
	}
	report, err := r.report(ctx, m)
	if err != nil {
		return err
	}
	known := strings.Split(m.problems, "\n")
	for _, p := range report.Problems {
		if !slices.Contains(known, p.Name()) && !slices.Contains(known, p.Source) {
			m.enter(Failed, fmt.Sprintf("it runs the configuration, with a new problem: %s (%s): %s", p.Name(), p.Place, p.Problem), r.now)
			return nil
		}
	}
	m.enter(Healthy, "", r.now)
	return nil
}

// report returns what a device last said about itself.
func (r *round) report(ctx context.Context, m *member) (EdgeDevice, error) {
	all, err := sealed.List(ctx, r.snapshot, scanDevice, selectDevices+`WHERE`+ofDevice, m.args()...)
	if err != nil || len(all) == 0 {
		return EdgeDevice{}, err
	}
	return all[0], nil
}

// trouble returns why the fleet must halt, if it must.
func (r *round) trouble(t tally) string {
	f := r.fleet
	example := func(state string, n int, verb string) string {
		i := slices.IndexFunc(r.members, func(m member) bool { return m.shown() == state && (m.phased || state == Invalid) })
		text := fmt.Sprintf("device %s: %s", r.members[i].device, r.members[i].reason)
		if n > 1 {
			text = fmt.Sprintf("%d devices %s, such as %s", n, verb, text)
		}
		return text
	}
	switch {
	case f.settings.Group != "" && !f.groupExists:
		return "its group " + f.settings.Group + " was deleted; apply the fleet with a group again, or delete it"
	case t.all[Waiting] > 0 && r.Restored != nil && r.Restored(f.org).After(f.changed):
		return reasonRestored
	case !f.checked && !f.skipInvalid && t.all[Checking] == 0 && t.all[Invalid] > 0:
		return "nothing was sent; " + example(Invalid, t.all[Invalid], "cannot get it")
	case f.checked && t.phased[Failed] > f.schedule.Tolerated(f.schedule.Sizes(t.due())[f.phase-1]):
		return example(Failed, t.phased[Failed], "failed")
	}
	return ""
}

// advance opens the next phase once the slots of this one hold healthy devices. A revision
// that no device has tried stays in its first phase.
func (r *round) advance(t tally) {
	n, f := t.phased, &r.fleet
	if n[Healthy] == 0 || n[OnTrial]+n[Watching]+n[Checking] > 0 {
		return
	}
	sizes := f.schedule.Sizes(t.due())
	for !f.lastPhase() && (n[Healthy] >= sizes[f.phase-1] || n[Waiting] == 0) {
		f.phase++
	}
}

// choose gives the free slots to waiting devices that are online.
func (r *round) choose(ctx context.Context, t tally) error {
	f := r.fleet
	open := f.schedule.Open(r.now)
	room := min(maxSends, f.settings.Parallel-t.all[OnTrial])
	slots := f.schedule.Sizes(t.due())[f.phase-1] - t.phased[OnTrial] - t.phased[Watching] - t.phased[Healthy]
	for i := range r.members {
		m := &r.members[i]
		if len(r.sends) >= room {
			break
		}
		mayStart := open || f.ignoreWindow && m.phased
		if m.shown() != Waiting || !mayStart || m.phased && slots <= 0 || !r.online(m.device) {
			continue
		}
		if m.phased {
			slots--
		}
		if m.wantedDigest != m.digest || m.outcome != Applied { // else it is watched again, against the problems from before
			report, err := r.report(ctx, m)
			if err != nil {
				return err
			}
			m.problems = problemNames(report.Problems)
		}
		m.enter(OnTrial, "", r.now)
		m.sent = true
		r.sends = append(r.sends, m)
	}
	return nil
}

func problemNames(problems []link.EdgeProblem) string {
	var names []string
	for _, p := range problems {
		names = append(names, p.Name())
	}
	return strings.Join(names, "\n")
}
