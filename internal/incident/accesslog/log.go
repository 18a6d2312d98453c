// Package accesslog records who connected from where, which topics they used and which
// permissions their requests took. It records no payloads and not each message.
//
// Events are appended in memory and written every few seconds as compressed segments,
// sealed with the organisation's key. Clients never wait for it, so a crash loses the last
// seconds. Reading scans: questions are rare, and an index would slow every connect.
package accesslog

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	// Repeat is how often the broker reports its open connections again, so that a reader
	// need not look further back than this to find them.
	Repeat = 24 * time.Hour

	keep        = 90 * 24 * time.Hour
	maxStored   = 1 << 30 // bytes for each organisation
	writeEvery  = 2 * time.Second
	segmentSize = 32 << 10
	maxWaiting  = 512    // segments of one organisation, while the store fails
	maxRecent   = 10_000 // requests that are remembered to skip repeats
	format      = 1
)

// A Config is what a Log works with. All fields are required.
type Config struct {
	DB   store.DB
	Ring *keyring.Ring
	Log  *slog.Logger
	Now  func() time.Time
}

// A Log is the activity log of one store. It is safe for concurrent use.
type Log struct {
	Config
	run     int64
	writing sync.Mutex // one Write at a time; taken before mu

	mu     sync.Mutex // guards the fields below
	orgs   map[auth.OrgID]*backlog
	recent map[Event]bool // the requests of this minute
	minute int64
	newest int64 // start of the newest segment
}

// A backlog holds an organisation's segments in memory. Its last segment stays and is rewritten
// as it grows, so that a quiet organisation does not get a row for each event.
type backlog struct {
	segments []segment
	dirty    bool
	lost     uint64
}

type segment struct {
	began, ended int64
	events       []byte // only ever appended to
}

// New returns the Log of c.DB.
func New(c Config) *Log {
	return &Log{Config: c, run: c.Now().UnixMicro(), orgs: map[auth.OrgID]*backlog{}, recent: map[Event]bool{}}
}

// Note records an event and gives it its time. It does not wait. Equal events outside a
// connection are recorded once a minute.
func (l *Log) Note(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.Now()
	if e.Since == 0 {
		if minute := now.Unix() / 60; minute != l.minute || len(l.recent) >= maxRecent {
			l.minute, l.recent = minute, map[Event]bool{}
		}
		if l.recent[e] {
			return
		}
		l.recent[e] = true
	}
	e.At = now.UnixMicro()
	b := l.orgs[e.Who.Org]
	if b == nil {
		b = new(backlog)
		l.orgs[e.Who.Org] = b
	}
	b.dirty = true
	if n := len(b.segments); n == 0 || len(b.segments[n-1].events) >= segmentSize {
		if n >= maxWaiting {
			b.lost++
			return
		}
		l.newest = max(l.newest+1, e.At)
		b.segments = append(b.segments, segment{began: l.newest})
	}
	b.add(&e)
}

func (b *backlog) add(e *Event) {
	s := &b.segments[len(b.segments)-1]
	s.events, s.ended = e.append(s.events), max(s.ended, e.At)
}

// snapshot returns the segments that an organisation has in memory. mu is held.
func (l *Log) snapshot(org auth.OrgID) []segment {
	b := l.orgs[org]
	if b == nil {
		return nil
	}
	if b.lost > 0 {
		b.add(&Event{Kind: Lost, At: l.Now().UnixMicro(), Sent: b.lost})
		b.lost = 0
	}
	return slices.Clone(b.segments)
}

// Run writes and prunes until ctx ends. Call Write after the last client has gone.
func (l *Log) Run(ctx context.Context) {
	const failure = "cannot write the activity log; retrying"
	prune := func(ctx context.Context) error { return l.prune(ctx, maxStored) }
	background.Run(ctx, l.Log,
		background.Job{Do: l.Write, Next: background.Aligned(writeEvery), Failure: failure},
		background.Job{Do: prune, Every: time.Hour, Failure: failure})
}
