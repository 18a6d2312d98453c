package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const (
	maxListBytes  = 192 << 20 // of memory for one list
	listedBytes   = 100       // of memory for one topic, without its names
	batchMessages = 200
	batchBytes    = 1 << 20

	retainedCount = "$SYS/broker/retained messages/count"
)

var (
	errListCut = errs.E(errs.Unavailable, "it dropped the end of its list of retained messages; in Mosquitto, set "+
		"max_queued_messages 1000000 and max_queued_bytes 0, reload it, and run keepmq bridge sync")
	errListTooLong = errs.E(errs.Exhausted, "its retained topics need more than %d MiB; divide them among several bridges", maxListBytes>>20)
)

// A listedMessage is a retained message of the other broker, without its payload.
type listedMessage struct {
	remote  string // its topic there
	digest  uint64
	stored  uint64 // the digest of this server's message
	size    int
	present bool   // this server has a message on the topic
	same    bool   // and that is this one, or a later one of the other broker
	reason  string // why it is not copied
}

// A syncer does one sync. It lists the other broker's retained messages, fetches those that are missing here
// in batches that fit into that broker's queue, and compares the list with what is stored.
type syncer struct {
	run     *run
	in, out plan
	local   *client.Client
	remote  retainedReader
	// sent, unless it is zero, says that the other broker has got the outgoing messages from before that time.
	// If it has another message on such a topic, that one is newer.
	sent time.Time

	listed   map[string]*listedMessage // by local topic
	listSize int
	changed  map[uint64]bool // the topics that the tracker has recorded before the copying; nil until then
	result   Comparison
}

func (s *syncer) sync(ctx context.Context) (Comparison, error) {
	live := s.run.tracker
	live.swap(map[uint64]bool{})
	defer live.swap(nil)
	whole, err := s.list(ctx)
	if err != nil {
		return s.result, at(there, err)
	}
	if err := s.compare(ctx); err != nil {
		return s.result, err
	}
	if len(s.wanted()) > 0 {
		if err := s.copyWanted(ctx); err != nil {
			return s.result, err
		}
	}
	if !whole {
		s.count()
		return s.result, at(there, errListCut)
	}
	s.findUnbridgedTopics(ctx)
	s.count()
	return s.result, ctx.Err()
}

// list reads the retained messages that the incoming routes match at the other broker, and reports whether the list is complete.
func (s *syncer) list(ctx context.Context) (bool, error) {
	all := true
	for _, sub := range s.in.subscriptions() {
		whole, err := s.remote.list(ctx, sub.Filter, func(m client.Message) {
			entry := &listedMessage{remote: m.Topic, digest: payloadDigest(m.Payload), size: len(m.Payload)}
			if s.in.hasLooped(&m) {
				entry.reason = "it came from this organisation, and is not taken back"
			}
			if s.in.translate(&m) && entry.size > 0 {
				s.add(m.Topic, entry)
			}
		})
		if err != nil {
			return false, err
		}
		if s.listSize > maxListBytes {
			return false, errListTooLong
		}
		all = all && whole
	}
	return all, nil
}

func (s *syncer) add(name string, entry *listedMessage) {
	if s.listed[name] == nil {
		s.listSize += listedBytes + len(name) + len(entry.remote)
	}
	if s.listSize <= maxListBytes {
		s.listed[name] = entry
	}
}

// findUnbridgedTopics finds out which topics a bridge for # misses: those that start with $, and those that its
// user may not read. MQTT cannot list either, and the broker may refuse both questions.
func (s *syncer) findUnbridgedTopics(ctx context.Context) {
	if !slices.ContainsFunc(s.in.routes, func(r route) bool { return r.filter.String() == "#" }) {
		return
	}
	total := 0
	subs := []mqtt.Subscription{{Filter: "$aws/#"}, {Filter: "$SYS/#"}}
	for _, sub := range subs {
		_ = s.remote.read(ctx, []mqtt.Subscription{sub}, func(m client.Message) bool {
			if m.Topic == retainedCount {
				n, _ := strconv.Atoi(string(m.Payload)) // anything else counts as none
				total += n
			}
			switch {
			case s.in.translate(&m): // it is listed
			case auth.IsSys(m.Topic):
				total-- // Mosquitto counts its statistics too
			default:
				s.add(m.Topic, &listedMessage{remote: m.Topic,
					reason: `# does not cover it; to bring it below aws/, create the bridge again with a second topic '# in 1 aws/ $aws/'`})
			}
			return false
		})
	}
	s.result.Unseen = max(total-len(s.listed), 0)
}

// compare compares the list with this server's retained messages.
func (s *syncer) compare(ctx context.Context) error {
	s.result.OnlyHere = 0
	for _, entry := range s.listed {
		entry.present, entry.same = false, false
	}
	var done []topic.Filter
	for _, r := range s.in.routes {
		filter, err := r.target()
		if err != nil {
			return err
		}
		for m, err := range s.run.cfg.Retained(ctx, s.run.b.Org, filter) {
			if err != nil {
				return at(here, errUnreadable(err))
			}
			if !slices.ContainsFunc(done, func(f topic.Filter) bool { return f.Match(m.Topic) }) {
				s.compareOne(m)
			}
		}
		done = append(done, filter)
	}
	return nil
}

func (s *syncer) compareOne(m *engine.Message) {
	name := m.Topic.String()
	entry := s.listed[name]
	if entry == nil {
		s.result.OnlyHere++
		return
	}
	bridged := m.From == s.run.b.Principal()
	// Before the copying, a live message may be the bridge's backlog, and so older than the list.
	newer := bridged && s.changed != nil && s.run.tracker.hasChanged(name)
	entry.present, entry.stored = true, payloadDigest(m.Payload)
	entry.same = newer || entry.digest == entry.stored
	outdated := m.Received < s.sent.UnixMilli() && slices.ContainsFunc(s.out.routes, func(r route) bool { return r.filter.Match(m.Topic) })
	if !entry.same && !bridged && !outdated {
		entry.reason = "another client has published a different message here; to replace it, use keepmq retained delete first"
	}
}

// wanted returns the local topics whose messages are to be copied.
func (s *syncer) wanted() []string {
	var names []string
	for name, entry := range s.listed {
		if !entry.same && entry.reason == "" {
			names = append(names, name)
		}
	}
	return names
}

// copyWanted copies the messages that the bridge does not deliver by itself, and compares again.
func (s *syncer) copyWanted(ctx context.Context) error {
	s.run.tracker.awaitQuiet(ctx)
	s.changed = s.run.tracker.swap(map[uint64]bool{})
	if err := s.compare(ctx); err != nil {
		return err
	}
	for names := s.wanted(); len(names) > 0; {
		var remote []string
		size := 0
		for _, name := range names[:min(len(names), batchMessages)] {
			size += s.listed[name].size
			if size > batchBytes && len(remote) > 0 {
				break
			}
			remote = append(remote, s.listed[name].remote)
		}
		fetched, err := s.remote.fetch(ctx, remote)
		if err != nil {
			return at(there, err)
		}
		if err := s.store(ctx, names[:len(remote)], fetched); err != nil {
			return at(here, err)
		}
		names = names[len(remote):]
	}
	// A copy with QoS 0 has no acknowledgement, and a live message may be on its way.
	for range 5 {
		if err := s.compare(ctx); err != nil {
			return err
		}
		if len(s.wanted()) == 0 || !sleep.For(ctx, quietTime) {
			break
		}
	}
	return ctx.Err()
}

// store publishes the fetched messages of some local topics, with the bridge's rights and limits.
func (s *syncer) store(ctx context.Context, names []string, fetched map[string]client.Message) error {
	live := s.run.tracker
	live.turn <- struct{}{}
	defer func() { <-live.turn }()
	type outcome struct {
		message client.Message
		err     error
	}
	outcomes := make(chan outcome, len(names))
	sent := 0
	for _, name := range names {
		m, ok := fetched[s.listed[name].remote]
		if !ok && (live.hasChanged(name) || s.changed[topicDigest(name)]) {
			delete(s.listed, name) // it has been deleted there
		}
		if !ok || live.hasChanged(name) || s.in.pass(&m) != passes {
			continue
		}
		entry := s.listed[name]
		entry.digest = payloadDigest(m.Payload)
		if entry.present && entry.digest == entry.stored {
			continue // it changed after it was listed, and the bridge has brought that
		}
		echo := m
		if s.out.translate(&echo) {
			live.expectEcho(m)
		}
		done := func(err error) { outcomes <- outcome{m, err} }
		if err := s.local.PublishAsync(ctx, m, done); err != nil {
			done(err)
		}
		sent++
	}
	for range sent {
		select {
		case o := <-outcomes:
			if o.err == nil {
				s.result.Copied++
				continue
			}
			live.takeEcho(o.message)
			s.listed[o.message.Topic].reason = whyRefused(o.message, o.err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return s.local.Err()
}

func whyRefused(m client.Message, err error) string {
	refusal, ok := errors.AsType[*client.Refusal](err)
	if ok && refusal.Code == mqtt.PacketTooLarge {
		return fmt.Sprintf("it is too large (%d bytes); raise client.packet and client.payload with keepmq limit set", len(m.Payload))
	}
	return explain(err)
}

// count fills in the result.
func (s *syncer) count() {
	c := &s.result
	c.There = len(s.listed)
	for _, name := range slices.Sorted(maps.Keys(s.listed)) {
		entry := s.listed[name]
		switch {
		case entry.same:
			c.Same++
			continue
		case entry.present:
			c.Different++
		default:
			c.Missing++
		}
		if len(c.Examples) < maxExamples {
			reason := cmp.Or(entry.reason, "it has expired, or was not stored; see keepmq limit events and keepmq explain refusals")
			c.Examples = append(c.Examples, Difference{safetext.Printable(entry.remote, maxQuoted), reason})
		}
	}
}
