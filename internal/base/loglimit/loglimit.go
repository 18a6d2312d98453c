// Package loglimit bounds what a lasting condition writes to the log.
//
// Lines are grouped by their message. A group has a period, which begins with its first line and takes a minute.
// In a period it writes at most maxLines lines, and at most maxSame that say the same. It counts the others, and
// writes the last of them at the end of the period, with the attribute "repeated". While lines are being left out,
// the periods double up to maxPeriod, and a line that came more than once in one period is only counted in the next.
//
// So a device that is refused every second costs five lines, and then one for every ten minutes. The refusal of
// another device still gets its own line.
package loglimit

import (
	"context"
	"hash/maphash"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
)

const (
	firstPeriod = time.Minute
	maxPeriod   = 10 * time.Minute
	maxLines    = 100
	maxSame     = 5

	// These bound the memory. Further messages share one group, and further lines of a group count as new ones.
	maxGroups   = 1000
	maxDistinct = 1000
)

// volatile are the attributes that differ between the repeats of one event.
var volatile = []string{"request", "conn", "took", "attempt", "more", "more_before"}

// port matches the port of an address, which is new with each connection.
var port = regexp.MustCompile(`([0-9\]]):[0-9]{4,5}\b`)

// serial matches the number of a temporary file or a table in an error.
var serial = regexp.MustCompile(`[0-9]{6,}`)

// A Handler is a slog.Handler that leaves out repeats.
type Handler struct {
	next    slog.Handler
	attrs   []slog.Attr // from WithAttrs
	limiter *limiter
}

// A limiter is shared by a Handler and all that are derived from it.
type limiter struct {
	seed maphash.Seed

	mu     sync.Mutex // guards groups and their fields
	groups map[string]*group
}

// A group has the lines with one message.
type group struct {
	period  time.Duration
	written int
	seen    map[uint64]int  // how often each line has come in this period
	muted   map[uint64]bool // the lines that were repeated in the previous one

	omitted int
	last    slog.Record // the last that was left out
	lastTo  slog.Handler
}

// New returns a Handler that writes to next.
func New(next slog.Handler) *Handler {
	return &Handler{next: next, limiter: &limiter{seed: maphash.MakeSeed(), groups: map[string]*group{}}}
}

// Enabled implements slog.Handler.
func (h *Handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (h *Handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &Handler{next: h.next.WithAttrs(attrs), attrs: slices.Concat(h.attrs, attrs), limiter: h.limiter}
}

// WithGroup implements slog.Handler.
func (h *Handler) WithGroup(name string) slog.Handler {
	return &Handler{next: h.next.WithGroup(name), attrs: h.attrs, limiter: h.limiter}
}

// Handle implements slog.Handler.
func (h *Handler) Handle(ctx context.Context, r slog.Record) error {
	if !h.limiter.admit(r, h.fingerprint(r), h.next) {
		return nil
	}
	return h.next.Handle(ctx, r)
}

// Flush writes the counts that are not written yet. Call it before the process ends.
func (h *Handler) Flush() {
	h.limiter.mu.Lock()
	groups := slices.Collect(maps.Values(h.limiter.groups))
	h.limiter.mu.Unlock()
	for _, g := range groups {
		h.limiter.writeCount(g)
	}
}

// fingerprint is equal for lines that say the same.
func (h *Handler) fingerprint(r slog.Record) uint64 {
	var hash maphash.Hash
	hash.SetSeed(h.limiter.seed)
	_, _ = hash.WriteString(r.Message) // never fails
	add := func(a slog.Attr) bool {
		if slices.Contains(volatile, a.Key) {
			return true
		}
		text := a.Value.Resolve().String()
		if strings.ContainsAny(text, ".]") { // as in every IP address with a port
			text = port.ReplaceAllString(text, "$1")
		}
		if a.Key == "err" {
			text = serial.ReplaceAllString(text, "")
		}
		_, _ = hash.WriteString("\x00" + text)
		return true
	}
	for _, a := range h.attrs {
		add(a)
	}
	r.Attrs(add)
	return hash.Sum64()
}

// admit reports whether a line is to be written. Otherwise it counts it.
func (l *limiter) admit(r slog.Record, fingerprint uint64, to slog.Handler) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.groupOf(r.Message)
	if g.seen[fingerprint] > 0 || len(g.seen) < maxDistinct {
		g.seen[fingerprint]++
	}
	if g.written < maxLines && g.seen[fingerprint] <= maxSame && !g.muted[fingerprint] {
		g.written++
		return true
	}
	g.omitted++
	g.last, g.lastTo = r.Clone(), to
	return false
}

// groupOf returns the group of a message. Messages that differ only in their numbers share a group. The caller holds mu.
func (l *limiter) groupOf(message string) *group {
	name := strings.Map(dropDigit, message)
	if l.groups[name] == nil && len(l.groups) >= maxGroups {
		name = ""
	}
	g := l.groups[name]
	if g == nil {
		g = &group{period: firstPeriod, seen: map[uint64]int{}}
		l.groups[name] = g
		time.AfterFunc(g.period, func() { l.endPeriod(name, g) })
	}
	return g
}

func dropDigit(r rune) rune {
	if unicode.IsDigit(r) {
		return -1
	}
	return r
}

// endPeriod forgets a group that has left nothing out, and otherwise begins its next period.
func (l *limiter) endPeriod(name string, g *group) {
	l.mu.Lock()
	if g.omitted == 0 {
		delete(l.groups, name)
		l.mu.Unlock()
		return
	}
	g.muted = map[uint64]bool{}
	for fingerprint, count := range g.seen {
		g.muted[fingerprint] = count > 1
	}
	g.written, g.seen = 0, map[uint64]int{}
	g.period = min(2*g.period, maxPeriod)
	time.AfterFunc(g.period, func() { l.endPeriod(name, g) })
	l.mu.Unlock()
	l.writeCount(g)
}

// writeCount writes the last line that a group has left out, with their number.
func (l *limiter) writeCount(g *group) {
	l.mu.Lock()
	count, r, to := g.omitted, g.last, g.lastTo
	g.omitted, g.last, g.lastTo = 0, slog.Record{}, nil
	l.mu.Unlock()
	if count > 0 {
		r.AddAttrs(slog.Int("repeated", count))
		_ = to.Handle(context.Background(), r) // as in slog.Logger, there is nobody to tell
	}
}
