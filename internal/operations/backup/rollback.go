package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The token in a place reads SERIES.COUNT.RANDOM. Each claim increments the count, and a server that does not know the
// series begins a new one. So a higher count in the server's own series was written by a later state of this same server,
// which it has lost. A restored copy of the server has another series, and an old copy of the place has a lower count.
//
// A new series names those that it has taken the place from, latest first: C-B-A. So the servers of B and A see that they were
// replaced, while the server of C is not disturbed by an older disk that still shows A.

// mostInSeries is how many names a series has at most.
const mostInSeries = 8

// rollbackCheckTime is how long a start waits for the places.
const rollbackCheckTime = 5 * time.Second

// parseToken returns no series for the token of an earlier release.
func parseToken(token string) (series string, count uint64) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return "", 0
	}
	count, _ = strconv.ParseUint(parts[1], 10, 64) // 0 proves nothing
	return parts[0], count
}

// nextToken returns the token that replaces the one found in a place.
func (t *target) nextToken(found string) string {
	series, count := parseToken(found)
	own := false
	for _, known := range t.Tokens {
		if knownSeries, knownCount := parseToken(known); series != "" && knownSeries == series {
			own, count = true, max(count, knownCount)
		}
	}
	if !own {
		names := append([]string{rand.Text()}, namesIn(series)...)
		series, count = strings.Join(names[:min(len(names), mostInSeries)], "-"), 0
	}
	return fmt.Sprintf("%s.%d.%s", series, count+1, rand.Text())
}

func namesIn(series string) []string {
	return strings.FieldsFunc(series, func(r rune) bool { return r == '-' })
}

// wasReplaced reports whether the token that a place shows is of a server that has taken the place over from this one.
func (t *target) wasReplaced(found string) bool {
	series, _ := parseToken(found)
	_, former, _ := strings.Cut(series, "-")
	if slices.Contains(t.Tokens, found) || slices.Contains(t.Tokens, tokenPromoted) {
		return false
	}
	return slices.ContainsFunc(t.Tokens, func(known string) bool {
		knownSeries, _ := parseToken(known)
		own, _, _ := strings.Cut(knownSeries, "-")
		return slices.Contains(namesIn(former), own)
	})
}

// hasForgotten reports whether this server wrote the token that a place shows, and has gone back in time since.
func (t *target) hasForgotten(found string) bool {
	if slices.Contains(t.Tokens, found) || slices.Contains(t.Tokens, tokenPromoted) {
		return false
	}
	series, count := parseToken(found)
	return series != "" && slices.ContainsFunc(t.Tokens, func(known string) bool {
		knownSeries, knownCount := parseToken(known)
		return knownSeries == series && knownCount < count
	})
}

// A Rollback is evidence that the server has gone back in time, or that a restored copy has gone on in its place.
type Rollback struct {
	Place    string    // which has seen a later state
	Complete time.Time // the server has everything up to then
	Replaced bool      // the later state is that of a copy
}

// FindRollback asks all places at once, and ignores those that do not answer in time. It returns nil if none knows of a rollback.
func (s *Service) FindRollback(ctx context.Context) (*Rollback, error) {
	set, err := s.settings(ctx)
	if err != nil {
		return nil, err
	}
	return s.findRollback(ctx, set), nil
}

// FindRollbackIn is FindRollback for a server that does not run. It changes nothing.
func FindRollbackIn(ctx context.Context, tx *store.Tx, ring *keyring.Ring, open func(context.Context, place.Access) (place.Place, error)) (*Rollback, error) {
	s := &Service{Config: Config{Stores: Stores{Ring: ring}, OpenPlace: open}}
	set, err := s.read(ctx, tx)
	if err != nil {
		return nil, err
	}
	return s.findRollback(ctx, set), nil
}

func (s *Service) findRollback(ctx context.Context, set *settings) *Rollback {
	ctx, cancel := context.WithTimeout(ctx, rollbackCheckTime)
	defer cancel()
	var known []time.Time
	witnesses := make(chan *Rollback, len(set.Targets))
	for _, t := range set.Targets {
		known = append(known, t.Added, t.Last())
		go func() { witnesses <- s.rollbackIn(ctx, t) }() // not awaited, because a dead network mount blocks for good
	}
	for range set.Targets {
		select {
		case <-ctx.Done():
		case found := <-witnesses:
			if found != nil {
				found.Complete = slices.MaxFunc(known, time.Time.Compare)
				return found
			}
		}
	}
	return nil
}

// rollbackIn returns the evidence that a place shows, or nil. Errors are left for the next backup to report.
func (s *Service) rollbackIn(ctx context.Context, t *target) *Rollback {
	p, err := s.OpenPlace(ctx, t.Access)
	if err != nil {
		return nil
	}
	defer p.Close()
	found, err := s.owner(ctx, archive.Archive{Place: p}, false)
	if err != nil || !t.hasForgotten(found) && !t.wasReplaced(found) {
		return nil
	}
	return &Rollback{Place: t.Address, Replaced: t.wasReplaced(found)}
}

// RecordRollback is RecordPromotion for a server that goes on from an earlier state, as its operator has decided.
func (s *Service) RecordRollback(ctx context.Context, complete time.Time) error {
	ctx = store.ForAll(ctx)
	orgs, err := store.Column[auth.OrgID](ctx, s.DB, records.AllOrgs)
	if err != nil {
		return err
	}
	gap := newGap(cmp.Or(complete, time.Now().Add(-unknownLag)))
	if err := s.recordGap(ctx, gap, orgs, rolledBack(complete, gap.To), "org.rollback"); err != nil {
		return err
	}
	return s.takeOver(ctx, gap) // commit point: FindRollback finds nothing any more
}
