package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"time"
)

// Verify reads every object of every backup, and fails if an expected one is gone.
// It marks damaged chunks, so that the next backup writes them again.
func (a Archive) Verify(ctx context.Context, expected []time.Time) error {
	times, err := a.Times(ctx)
	times = append(times, expected...)
	slices.SortFunc(times, time.Time.Compare)
	if times = slices.CompactFunc(times, time.Time.Equal); len(times) == 0 && err == nil {
		return errNoBackup
	}
	seen := map[string]error{}
	for _, t := range times {
		switch failed := a.verify(ctx, t, seen); {
		case failed == nil:
		case errors.Is(failed, ErrDamaged) || errors.Is(failed, fs.ErrNotExist):
			err = errors.Join(err, fmt.Errorf("the backup of %s cannot be restored: %w", t.Format(time.RFC3339), failed))
		default:
			return failed
		}
	}
	return err
}

func (a Archive) verify(ctx context.Context, t time.Time, seen map[string]error) error {
	x, failed := a.Index(ctx, t)
	for name, part := range x.Parts {
		if _, err := a.key(ctx, name, part.Key); errors.Is(err, ErrDeleted) {
			continue
		} else if err != nil {
			failed = err
		}
		for _, c := range part.Chunks {
			c = path.Join("data", name, c)
			err, done := seen[c]
			if !done {
				if _, err = a.get(ctx, c); errors.Is(err, ErrDamaged) {
					err = errors.Join(err, a.Put(ctx, c+suspect, nil))
				}
				seen[c] = err
			}
			if err != nil {
				failed = err
			}
		}
	}
	return failed
}

// suspect ends the name of a note beside a chunk that failed its checksum.
const suspect = ".damaged"

// A Retention says of how many days, weeks and months the last backup is kept.
// All backups of the last two days are kept too.
type Retention struct{ Days, Weeks, Months int }

// keeps returns which of times, oldest first, stay.
func (r Retention) keeps(times []time.Time) map[time.Time]bool {
	keep := map[time.Time]bool{}
	left, last := [...]int{r.Days, r.Weeks, r.Months}, [3]string{}
	for _, t := range slices.Backward(times) {
		keep[t] = times[len(times)-1].Sub(t) < 48*time.Hour
		for i, period := range []string{t.Format(time.DateOnly), fmt.Sprint(t.ISOWeek()), t.Format("2006-01")} {
			if period != last[i] && left[i] > 0 {
				keep[t], last[i], left[i] = true, period, left[i]-1
			}
		}
	}
	return keep
}

// Prune deletes the backups that r does not keep, then the chunks that no backup needs.
func (a Archive) Prune(ctx context.Context, r Retention) error {
	times, err := a.Times(ctx)
	if err != nil {
		return err
	}
	needed := map[string]bool{}
	for t, keep := range r.keeps(times) {
		var x Index
		if keep {
			x, err = a.Index(ctx, t)
		} else {
			err = a.Delete(ctx, indexName(t))
		}
		if err != nil {
			return err // without knowing what it needs, no chunk may go
		}
		for _, part := range x.Parts {
			for _, c := range part.Chunks {
				needed[c], needed[c+suspect] = true, true
			}
		}
	}
	parts, err := a.List(ctx, "data")
	for _, part := range parts {
		if part == Installation || orgID.MatchString(part) {
			err = errors.Join(err, a.clear(ctx, path.Join("data", part), needed))
		}
	}
	return err
}

// A place may hold other people's files. Only names of these forms are ever deleted.
var (
	orgID  = regexp.MustCompile(`^[a-z0-9]{6}$`)
	object = regexp.MustCompile(`^[0-9a-f]{32}(\.damaged)?$`)
)

func (a Archive) clear(ctx context.Context, dir string, except map[string]bool) error {
	names, err := a.List(ctx, dir)
	for _, name := range names {
		if err == nil && !except[name] && object.MatchString(name) {
			err = a.Delete(ctx, path.Join(dir, name))
		}
	}
	return err
}

// Shred makes the parts of deleted organisations unreadable in every backup.
func (a Archive) Shred(ctx context.Context, orgs []string) error {
	for _, org := range orgs {
		keys, err := a.List(ctx, path.Join("keys", org))
		if err == nil && len(keys) > 0 {
			err = a.Put(ctx, path.Join("deleted", org), nil)
		}
		if err == nil {
			err = errors.Join(a.clear(ctx, path.Join("keys", org), nil), a.clear(ctx, path.Join("data", org), nil))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
