package exposure

import (
	"cmp"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/timeset"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A tally adds the events of the activity log to a lineage. It holds a connection until it
// ends, because only then is it known whether it reached into the period.
type tally struct {
	*Lineage
	from, until int64
	open        map[connKey]*connection
	held        int // uses of the open connections
}

// maxHeld bounds tally.held. Connections that began before the period count too.
const maxHeld = 5 * maxListed

type connKey struct {
	credential int
	since      int64
	client     string
}

type connection struct {
	address, proof string
	sent, received uint64
	used           []use         // in order, each once
	first          map[use]int64 // when each came first
}

type use struct{ action, what string }

var actions = map[accesslog.Kind]string{accesslog.Publish: "publish", accesslog.Subscribe: "subscribe", accesslog.Request: "request"}

func newTally(l *Lineage, during timeset.Period) *tally {
	return &tally{Lineage: l, from: during.From.UnixMicro(), until: during.Until.UnixMicro(), open: map[connKey]*connection{}}
}

func (t *tally) add(e *accesslog.Event) {
	switch {
	case e.Kind == accesslog.Restart:
		if len(t.open) > 0 && e.At >= t.from {
			t.gap("The server crashed some time before %s. Its last seconds and the message counts of its open connections are missing.",
				store.FromMicros(e.At).Format(time.RFC3339))
		}
		t.endAll(e.At, false)
		return
	case e.Kind == accesslog.Lost && e.At >= t.from:
		t.gap("Events up to %s could not be stored.", store.FromMicros(e.At).Truncate(time.Hour).Add(time.Hour).Format(time.RFC3339))
		return
	case !t.targets[e.Who.ID]:
		return
	}
	i, ours := t.index[Name(e.Who)]
	if !ours {
		return
	}
	k := connKey{i, e.Since, e.Client}
	c := t.open[k]
	if c == nil {
		k.client, c = strings.Clone(k.client), &connection{address: strings.Clone(e.Address), proof: strings.Clone(e.Proof)}
		t.open[k] = c
	}
	if action, ok := actions[e.Kind]; ok && e.At < t.until {
		t.hold(c, i, use{action, e.What}, e.At)
	}
	if e.Kind == accesslog.Disconnect || e.Since == 0 {
		c.sent, c.received = e.Sent, e.Received
		t.end(k, e.At, false)
	}
}

// hold remembers a use until its connection ends.
func (t *tally) hold(c *connection, credential int, u use, at int64) {
	if first, ok := c.first[u]; ok {
		if at < first { // the clock was set back
			c.first[use{u.action, strings.Clone(u.what)}] = at
		}
		return
	}
	if credential >= maxDetailed && u.what != "" {
		return // it would not be listed
	}
	if t.held >= maxHeld {
		t.gap("The open connections used more than %d topics. Further ones are not listed.", maxHeld)
		return
	}
	if c.first == nil {
		c.first = map[use]int64{}
	}
	u.what = strings.Clone(u.what)
	c.used = append(c.used, u)
	c.first[u] = at
	t.held++
}

func (t *tally) endAll(at int64, open bool) {
	for k := range t.open {
		t.end(k, at, open)
	}
}

// end counts a connection or a request if it overlaps the time of its credential's exposure.
func (t *tally) end(k connKey, at int64, open bool) {
	c := t.open[k]
	delete(t.open, k)
	t.held -= len(c.used)
	first, last, latest := store.FromMicros(cmp.Or(k.since, at)), store.FromMicros(at), store.FromMicros(at)
	if k.since == 0 { // it stands for all equal requests of its minute
		latest = last.Truncate(time.Minute).Add(time.Minute - time.Microsecond)
	}
	if latest.Before(t.Credentials[k.credential].Since) || first.UnixMicro() >= t.until {
		return
	}
	key := deedKey{credential: k.credential, what: c.proof, address: c.address}
	o := t.origins[key]
	if o == nil {
		o = &Origin{Address: c.address, Proof: c.proof, First: first}
		if k.credential < maxDetailed && len(t.origins) < maxListed {
			t.origins[key] = o
		}
	}
	o.First, o.Last = timeset.Earlier(o.First, first), timeset.Later(o.Last, last)
	o.Sent, o.Received = o.Sent+int64(c.sent), o.Received+int64(c.received)
	if k.since != 0 {
		o.Connections++
		t.Connections++
	}
	if open {
		o.Open++
	}
	for _, u := range c.used {
		if u.what == "" {
			t.gap("%s used more topics on one connection than are recorded.", t.Credentials[k.credential].Credential)
		} else {
			t.did(deedKey{k.credential, u.action, u.what, c.address}, store.FromMicros(c.first[u]), last)
		}
	}
}
