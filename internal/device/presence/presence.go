// Package presence knows which devices, gateways and applications are connected, since
// when, and why others are not; and how much organisations use in a day.
//
// It is told by the broker, writes a little later and for many at a time, and so costs
// a connect next to nothing. What it says is up to some seconds old, and a crash can
// lose as much of it, or 30 seconds of the reports through other clients: who must know at
// once listens to the messages about connections.
// It keeps the last lines about each client and the outages of devices.
package presence

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	writeEvery = 2 * time.Second
	countEvery = time.Minute      // what was used
	atOnce     = store.SharedRows // clients in one transaction
	maxLog     = 2000             // characters of the log of a client, about 20 lines
	maxApps    = 10_000           // applications of an organisation; their names are their own
	maxPending = 200_000          // clients that wait to be written; then lines are left out
)

// Who ended a connection.
const (
	ByClient  = "client"
	ByServer  = "server"
	ByNetwork = "network"
)

// An Event is a client that has connected, or does so no more.
type Event struct {
	Who       auth.Principal
	Client    string // its client identifier
	Connected bool
	Protocol  string // "3.1.1"
	Address   string
	Cause     string // of an end: ByClient, ByServer or ByNetwork
	Reason    string // of an end, in the words of MQTT

	// Continued says that the connection has outlived the previous Service.
	Continued bool

	Since   time.Time      // of an end, or with Continued: when the connection began
	Through auth.Principal // of a mapped device: the client that publishes for it
}

// A Config is what a Service works with. All fields are required except Now.
type Config struct {
	DB             store.DB
	DeviceRegistry *devices.Service // decides who may see what
	Log            *slog.Logger
	Now            func() time.Time // nil: time.Now
	// Carried returns how many bytes organisations have sent and received since it was
	// called last. It has one caller.
	Carried func() iter.Seq2[auth.OrgID, int64]
	// Settle waits until the connections that have outlived the previous Service are noted. nil: there are none.
	Settle func(context.Context)
}

// A Service is the presence of the clients of one store. Its methods may be called
// from any goroutine.
type Service struct {
	Config
	writing sync.Mutex // keeps two calls of writeStates in order
	mu      sync.Mutex // guards pending, open and early
	pending map[key]*news
	open    map[key]int  // connections of devices that choose their client identifiers
	early   map[key]bool // clients that were noted while Config.Settle waited; nil afterwards
	mapped  *mappedDevices
	reports reportQueues

	watchers devices.Watchers

	// Used by Run, and by Close after it.
	begun bool                 // it is written that nobody was connected at the start
	used  map[auth.OrgID]int64 // bytes that are not written yet
}

type key struct {
	org    auth.OrgID
	client string
}

func (k key) compare(other key) int {
	return cmp.Or(cmp.Compare(k.org, other.org), cmp.Compare(k.client, other.client))
}

// news is what has not been written yet about a client.
type news struct {
	Event
	connected, disconnected int64 // in Unix microseconds; 0: it did not
	log                     string
	noted                   int64 // when the first of it was, in Unix milliseconds
}

// New returns the Service of c.DB.
func New(c Config) *Service {
	if c.Now == nil {
		c.Now = time.Now
	}
	s := &Service{Config: c, pending: map[key]*news{}, open: map[key]int{}, used: map[auth.OrgID]int64{}}
	if c.Settle != nil {
		s.early = map[key]bool{}
	}
	if c.DeviceRegistry != nil {
		c.DeviceRegistry.SetLastSeen(devices.LastSeen{Columns: lastSeenColumns, Unstored: s.UnstoredReport})
	}
	s.reports.byOrg = map[auth.OrgID]*reportQueue{}
	s.mapped = newMappedDevices(s.note)
	return s
}

// Watch has w told whenever the stored state of a device's connection has changed, or the time of its last report.
func (s *Service) Watch(w devices.Watcher) { s.watchers.Add(w) }

// Note takes an Event. It does not wait.
func (s *Service) Note(e Event) {
	if !e.Connected {
		s.mapped.ended(e, s.Now())
	}
	s.note(e)
}

// Supersede takes the end of a connection whose client has already connected again, to another node.
func (s *Service) Supersede(e Event) {
	s.mapped.ended(e, s.Now())
	if e.Who.Kind != auth.Device && e.Who.Kind != auth.Gateway || e.Client == clientOf(e.Who) {
		return // its connections are not counted
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stillConnected(key{e.Who.Org, clientOf(e.Who)}, false)
}

// stillConnected counts the connections of a device that may have several, and reports
// whether one is left after an end. The caller holds mu.
func (s *Service) stillConnected(k key, connected bool) bool {
	if connected {
		s.open[k]++
		return false
	}
	s.open[k]--
	if s.open[k] > 0 {
		return true
	}
	delete(s.open, k)
	return false
}

func (s *Service) note(e Event) {
	k := key{e.Who.Org, e.Client}
	switch e.Who.Kind {
	case auth.Device, auth.Gateway:
		k.client = clientOf(e.Who)
	case auth.Application:
	default:
		return
	}
	now := s.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.Client != k.client && s.stillConnected(k, e.Connected) {
		return
	}
	if !e.Connected && s.open[k] > 0 {
		return // one with Watson's client id has ended, but it is online in another way too
	}
	n := s.pending[k]
	if n == nil {
		n = &news{noted: now.UnixMilli()}
		s.pending[k] = n
	}
	n.Event = e
	if s.early != nil {
		s.early[k] = true
	}
	if e.Continued {
		n.connected = e.Since.UnixMicro()
		return
	}
	if e.Connected {
		n.connected = now.UnixMicro()
	} else {
		n.disconnected = now.UnixMicro()
	}
	if len(s.pending) < maxPending {
		n.log = cutLog(line(now, e) + n.log)
	}
}

// The lines of a log begin with these words, which Sessions reads.
const (
	connectedText    = "Connected"
	disconnectedText = "Disconnected by the "
)

func line(at time.Time, e Event) string {
	text := connectedText
	if e.Address != "" {
		text += " from " + e.Address + " with MQTT " + e.Protocol
	}
	if e.Through != (auth.Principal{}) {
		text += " through the " + e.Through.Kind.String() + " " + e.Through.ID
	}
	if !e.Connected {
		text = disconnectedText + e.Cause
		if e.Reason != "" {
			text += ": " + e.Reason
		}
	}
	return at.UTC().Format(timeFormat) + " " + printable(text) + "\n"
}

const timeFormat = "2006-01-02T15:04:05.000Z"

// printable keeps a text on its line.
func printable(s string) string {
	return strings.Map(func(c rune) rune {
		if !safetext.IsText(c) {
			return -1
		}
		return c
	}, strings.ToValidUTF8(s[:min(len(s), 300)], ""))
}

// cutLog keeps whole lines of the latest that there is room for.
func cutLog(s string) string {
	if len(s) <= maxLog {
		return s
	}
	return s[:strings.LastIndexByte(s[:maxLog], '\n')+1]
}

// Run writes what is noted, until ctx ends. Nobody else is connected when it begins.
func (s *Service) Run(ctx context.Context) {
	if s.Settle != nil {
		s.Settle(ctx)
	}
	s.try(ctx, "write that nobody is connected", s.keep)
	s.try(ctx, "count devices", s.countDevices)
	write := func(ctx context.Context) error {
		s.mapped.expire(s.Now())
		s.announceReports()
		return s.keep(ctx)
	}
	today, hours := dayOf(s.Now()), s.Now().Hour()
	count := func(ctx context.Context) error {
		s.try(ctx, "write what was used", s.writeCarried)
		now := s.Now().UTC()
		if day := dayOf(now); day != today {
			s.try(ctx, "count devices of yesterday", func(ctx context.Context) error { return s.countOn(ctx, today) })
			today = day
		}
		if now.Hour() != hours {
			s.try(ctx, "count devices", s.countDevices)
			hours = now.Hour()
			s.try(ctx, "forget clients", s.forget)
		}
		return nil
	}
	var reporting sync.WaitGroup // a large fleet's reports must not hold up the states
	defer reporting.Wait()
	reporting.Go(func() {
		background.Run(ctx, s.Log, background.Job{
			Do:      func(ctx context.Context) error { return s.writeReports(ctx, reportsAtOnce) },
			Next:    background.Aligned(storeReportsEvery),
			Failure: "could not write when devices were last seen; retrying",
		})
	})
	background.Run(ctx, s.Log,
		background.Job{Do: write, Next: background.Aligned(writeEvery), Failure: "could not write who is connected; retrying"},
		background.Job{Do: count, Every: countEvery})
}

func (s *Service) try(ctx context.Context, what string, do func(context.Context) error) {
	if err := do(ctx); err != nil && ctx.Err() == nil {
		s.Log.Error("could not "+what+"; retrying", "err", err)
	}
}

// keep is writeStates, once it is written that nobody was connected at the start.
func (s *Service) keep(ctx context.Context) error {
	if !s.begun {
		if err := s.nobody(ctx); err != nil {
			return err
		}
		s.begun = true
	}
	return s.writeStates(ctx)
}

// Close writes what there is, when Run has ended and nobody connects any more.
func (s *Service) Close(ctx context.Context) error {
	return errors.Join(s.writeStates(ctx), s.writeCarried(ctx), s.writeReports(ctx, math.MaxInt))
}

// Write writes the connections that were noted, and the oldest reports. What cannot be written stays noted.
func (s *Service) Write(ctx context.Context) error {
	if err := s.writeStates(ctx); err != nil {
		return err
	}
	return s.writeReports(ctx, atOnce)
}

func (s *Service) writeStates(ctx context.Context) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.mu.Lock()
	all := s.pending
	s.pending = make(map[key]*news, min(len(all), atOnce))
	s.mu.Unlock()
	// In the order of the indexes, each transaction touches few of their pages.
	for batch := range slices.Chunk(slices.SortedFunc(maps.Keys(all), key.compare), atOnce) {
		if err := s.writeSome(ctx, batch, all); err != nil {
			s.back(all)
			return err
		}
		for _, k := range batch {
			delete(all, k)
		}
	}
	return nil
}

// back gives back what could not be written, as far as nothing later is known.
func (s *Service) back(all map[key]*news) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, old := range all {
		n := s.pending[k]
		if n == nil {
			s.pending[k] = old
			continue
		}
		n.log = cutLog(n.log + old.log)
		n.noted = old.noted
		if n.connected == 0 {
			n.connected = old.connected
		}
		if n.disconnected == 0 {
			n.disconnected = old.disconnected
		}
	}
}

func (s *Service) writeSome(ctx context.Context, batch []key, all map[key]*news) error {
	return outage.Wrap(store.UpdateShared(store.ForAll(ctx), s.DB, len(batch), func(tx *store.Tx) error {
		ctx := context.WithoutCancel(ctx) // saves each statement a goroutine; tx ends with ctx anyway
		reused, err := reusedIDs(ctx, tx, batch, all)
		if err != nil {
			return err
		}
		for _, k := range batch {
			n := all[k]
			if err := writeSince(ctx, tx, k, n, reused[k.org][n.Who.ID]); err != nil {
				return err
			}
			if n.Who.Kind != auth.Application {
				typ, id := n.Who.TypeAndID()
				s.watchers.DeviceChanged(tx, k.org, typ, id)
			}
		}
		return nil
	}))
}

// forget deletes what nobody asks for any more: applications that were away for a
// week, and devices for which there is none.
func (s *Service) forget(ctx context.Context) error {
	ctx = store.ForAll(ctx)
	before := s.Now().AddDate(0, 0, -7)
	old, err := store.Collect(ctx, s.DB, (*storedClient).fields, selectClients+`NOT connected AND disconnected_at < $1
		AND (kind = 3 OR NOT EXISTS (SELECT 1`+records.FromDeviceOf("client_state")+`AND d.uid = client_state.uid))`, before.UnixMicro())
	if err != nil {
		return outage.Wrap(err)
	}
	const remove = `DELETE FROM client_state WHERE org = $1 AND client = $2 AND NOT connected AND disconnected_at < $3`
	return outage.Wrap(s.changeClients(ctx, old, remove, before))
}

// outage is what callers see when the store fails.
const outage errs.Outage = "connection states are unavailable now; try again"
