package plant

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

const (
	leastRest = 250 * time.Millisecond
	mostRest  = 15 * time.Second
	maxLogged = 10 // problems of one report
)

// A board runs one source, and holds its state.
type board struct {
	source plan.Source
	read   func(context.Context, plan.Report) error
	keep   Keep
	log    *slog.Logger
	stop   func() // set when it starts

	// Of an MQTT source.
	standby *board          // its last good version, while it is on trial
	given   map[string]bool // with a standby: the channels to which the last report gave a good value

	mu      sync.Mutex    // guards the fields below
	names   *channelNames // of all sources
	up      bool
	fault   fault // of the whole source
	warning warning
	points  []point
}

// A point has one channel of its own, or one for each of its members.
type point struct {
	own      channel
	members  []*channel // in the order in which they appeared
	byMember map[string]*channel
	warning  warning
}

// localPort is the part of a network error that differs with each attempt.
var localPort = regexp.MustCompile(`\S+:\d+->`)

// run reads the source, and starts over after a pause when it fails.
func (b *board) run(ctx context.Context) {
	retry := sleep.Backoff{Min: leastRest, Max: mostRest}
	for ctx.Err() == nil {
		err := guarded(func() error { return b.read(ctx, b.report) })
		if ctx.Err() != nil {
			return
		}
		b.mu.Lock()
		if b.up {
			b.up = false
			retry.Reset()
		}
		began := b.fault.set(localPort.ReplaceAllString(err.Error(), ""), time.Now())
		b.mu.Unlock()
		if began {
			b.log.Warn("a source is failing; the others are still being read", "address", b.place(), "err", err)
		}
		retry.Max = b.maxRetryDelay(err)
		retry.Wait(ctx)
	}
}

func (b *board) place() string {
	if b.source.Modbus() {
		return fmt.Sprint(b.source.Address, " unit ", *b.source.Unit)
	}
	return b.source.Address
}

// An update holds the effects of one report, which are applied once the board's mutex is released.
type update struct {
	now    time.Time
	events rounds
	began  [][2]string // the channels and texts of new problems
}

func (u *update) noteProblem(channel, text string) {
	if len(u.began) < maxLogged {
		u.began = append(u.began, [2]string{channel, text})
	}
}

// report is the source's plan.Report.
func (b *board) report(samples []plan.Sample) {
	u := update{now: time.Now()}
	b.mu.Lock()
	b.up = true
	clear(b.given)
	back := b.fault.set("", u.now)
	for _, x := range samples {
		if x.Point != plan.WholeSource {
			b.take(&u, x)
		} else if x.Warning != "" && b.warning.raise(x.Warning, u.now) {
			u.noteProblem("", x.Warning)
		}
	}
	b.mu.Unlock()
	if back {
		b.log.Info("a source works again")
	}
	for _, problem := range u.began {
		b.log.Warn("a point has a problem; the others are still being read", "point", problem[0], "err", problem[1])
	}
	ownClock := b.source.MQTT() && slices.ContainsFunc(samples, func(x plan.Sample) bool { return !x.Time.IsZero() })
	for _, fields := range u.events.fields {
		b.keep(Event{Source: b.source.Name, Device: b.source.Device, Fields: fields, OwnClock: ownClock})
	}
}

// take handles one sample of a point.
func (b *board) take(u *update, x plan.Sample) {
	config, p := &b.source.Points[x.Point], &b.points[x.Point]
	warn := func(text string) {
		if text != "" && p.warning.raise(text, u.now) {
			u.noteProblem(config.Name, text)
		}
	}
	if x.Value == nil && x.Fault == "" && x.Warning != "" { // it says nothing about the value
		warn(x.Warning)
		return
	}
	c, refusal := b.channelOf(p, x.Member)
	if c == nil {
		warn(refusal)
		return
	}
	x = c.convert(config, x)
	warn(x.Warning)
	if c.fault.set(x.Fault, u.now) && x.Fault != "" {
		u.noteProblem(c.name, x.Fault)
	}
	if c != &p.own {
		p.own.fault.set("", u.now)
		if p.own.value == nil { // an array is no longer empty
			p.own.at = time.Time{}
		}
	}
	c.answered = c.answered || x.Fault == ""
	if b.given != nil && x.Fault == "" {
		b.given[b.source.Channel(c.name)] = true
	}
	if x.Unrecorded {
		if !x.Time.IsZero() {
			c.show(x, u.now)
		}
		return
	}
	c.show(x, u.now)
	if x.Fault != "" || x.Value == nil {
		p.interrupt(c)
		return
	}
	if f, ok := c.record(config, b.source.Heartbeat, x, u.now); ok {
		u.events.add(c.name, f)
	}
}

// interrupt notes a gap in a channel, so that its next value is recorded regardless of the
// deadband. A gap in the point's own channel applies to all members.
func (p *point) interrupt(c *channel) {
	c.kept = nil
	if c == &p.own {
		for _, member := range p.members {
			member.kept = nil
		}
	}
}

// channelOf returns the channel of a point's member, or else why it cannot have one.
func (b *board) channelOf(p *point, member string) (c *channel, refusal string) {
	if member == "" {
		return &p.own, ""
	}
	if known := p.byMember[member]; known != nil {
		return known, ""
	}
	c = &channel{name: p.own.name + member}
	if refusal := b.names.claim(b.source.Channel(c.name)); refusal != "" {
		return nil, refusal
	}
	if p.byMember == nil {
		p.byMember = map[string]*channel{}
	}
	p.byMember[member] = c
	p.members = append(p.members, c)
	return c, ""
}
