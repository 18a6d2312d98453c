package alert

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	// maxWatched is how many connections of one key are watched.
	maxWatched = 4
	// cloneCheck is how often suspected clones are checked. It is also how long the report of a disconnect may take to arrive.
	cloneCheck = 5 * time.Second
	// withoutKeepAlive stands in for the keep-alive interval of a connection that has none.
	withoutKeepAlive = 20 * time.Minute
)

// A Connection is an open connection, as clone detection sees it.
type Connection struct {
	Who        auth.Principal
	Client     string
	Address    string
	Credential string // as auth.Ref has it
	Since      time.Time
	KeepAlive  time.Duration
}

type certifiedKey struct {
	who auth.Principal
	key string
}

// certificate returns the connection's certificate, if KeepMQ did not issue it and it names one holder.
func (c Connection) certificate() (records.OutsideProof, bool) {
	_, rest, found := strings.Cut(c.Credential, "outside:")
	if !found {
		return records.OutsideProof{}, false
	}
	rest, _, _ = strings.Cut(rest, ",")
	proof, ok := records.ParseOutside("outside:" + rest)
	return proof, ok && proof.NamesHolder()
}

// An overlap is two connections that were open with the same key. It is proved if the older one is still open at the time due.
type overlap struct {
	older, newer Connection
	due          time.Time
}

// A cloneDetector finds keys that are used by two clients at once. Such certificates are not renewed here, so
// there are no generations to compare.
//
// A device that loses its network and returns under a new client id also has two connections, until the
// keep-alive ends the dead one. So an overlap counts only if the older connection outlives that time.
// The zero value is ready for use.
type cloneDetector struct {
	mu       sync.Mutex // guards the fields below
	open     map[certifiedKey][]*Connection
	overlaps map[*Connection]overlap // by the older connection
}

func (d *cloneDetector) opened(c Connection, now time.Time) {
	proof, ok := c.certificate()
	if !ok {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open == nil {
		d.open, d.overlaps = map[certifiedKey][]*Connection{}, map[*Connection]overlap{}
	}
	key := certifiedKey{c.Who, proof.Key}
	d.remove(key, func(w *Connection) bool { return w.Client == c.Client }) // it is taken over
	added, hasRoom := &c, len(d.open[key]) < maxWatched
	for _, older := range d.open[key] {
		newer := added
		if newer.Since.Before(older.Since) { // after a failover, connections are reported in any order
			older, newer = newer, older
		}
		if _, suspected := d.overlaps[older]; suspected || older == added && !hasRoom {
			continue
		}
		silence := cmp.Or(older.KeepAlive, withoutKeepAlive) * 3 / 2
		d.overlaps[older] = overlap{*older, *newer, now.Add(silence + cloneCheck)}
	}
	if hasRoom {
		d.open[key] = append(d.open[key], added)
	}
}

func (d *cloneDetector) closed(c Connection) {
	proof, ok := c.certificate()
	if !ok {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.remove(certifiedKey{c.Who, proof.Key}, func(w *Connection) bool { return w.Client == c.Client && w.Since.Equal(c.Since) })
}

// remove forgets the connection of a key that matches. d.mu is held.
func (d *cloneDetector) remove(key certifiedKey, matches func(*Connection) bool) {
	i := slices.IndexFunc(d.open[key], matches)
	if i < 0 {
		return
	}
	delete(d.overlaps, d.open[key][i])
	d.open[key] = slices.Delete(d.open[key], i, i+1)
	if len(d.open[key]) == 0 {
		delete(d.open, key)
	}
}

// proved returns the overlaps that are due, each once.
func (d *cloneDetector) proved(now time.Time) []overlap {
	d.mu.Lock()
	defer d.mu.Unlock()
	var all []overlap
	for w, o := range d.overlaps {
		if now.After(o.due) {
			all = append(all, o)
			delete(d.overlaps, w)
		}
	}
	return all
}

// NoteOpened records a new connection. It does no I/O.
func (s *Service) NoteOpened(c Connection) { s.clones.opened(c, s.Now()) }

// NoteClosed records the end of a connection. It does no I/O.
func (s *Service) NoteClosed(c Connection) { s.clones.closed(c) }

// checkClones raises an alert for each proved overlap. It locks nobody out: one program may open two connections.
func (s *Service) checkClones(ctx context.Context) error {
	for _, o := range s.clones.proved(s.Now()) {
		if s.isIntended(ctx, o) {
			continue
		}
		who := o.older.Who
		proof, _ := o.older.certificate()
		summary := fmt.Sprintf("Two clients used the key of certificate %s at once: %q from %s, and %q from %s.", proof.Serial,
			safetext.Ellipsis(o.older.Client, 50), o.older.Address, safetext.Ellipsis(o.newer.Client, 50), o.newer.Address)
		s.raise(ctx, Alert{Org: who.Org, Rule: "certificate.shared", Subject: who.Kind.String() + ":" + who.ID, Summary: summary})
	}
	return nil
}

// isIntended reports whether the owner has assigned both client ids to the MQTT user.
func (s *Service) isIntended(ctx context.Context, o overlap) bool {
	who := o.older.Who
	if who.Kind != auth.User {
		return false
	}
	user, err := store.Read(store.ForOrg(ctx, string(who.Org)), s.DB, func(tx *store.Tx) (records.User, error) {
		return records.ReadUser(ctx, tx, who.Org, who.ID)
	})
	return err == nil && slices.Contains(user.Clients, o.older.Client) && slices.Contains(user.Clients, o.newer.Client)
}
