package archive

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"
)

// A Damage says why a backup cannot be restored whole.
type Damage struct {
	Backup time.Time
	Err    error
}

var errIncomplete = errors.New("was only partly restored when the backup was made")

// Survey returns the backups that need an object which is missing or known to be damaged, those with an incomplete organisation,
// and the expected backups that are gone. It reads the indexes and keys, but only those chunks that are marked as damaged.
func (a Archive) Survey(ctx context.Context, expected []time.Time) ([]Damage, error) {
	times, err := a.Times(ctx)
	if err != nil {
		return nil, err
	}
	times = append(times, expected...)
	slices.SortFunc(times, time.Time.Compare)
	times = slices.CompactFunc(times, time.Time.Equal)
	if len(times) == 0 {
		return nil, errNoBackup
	}
	s := survey{Archive: a, seen: map[string]error{}}
	_, s.stored, err = a.inventory(ctx)
	if err != nil {
		return nil, err
	}
	var found []Damage
	for _, t := range times {
		err := s.backup(ctx, t)
		if IsLost(err) || errors.Is(err, errIncomplete) {
			found = append(found, Damage{t, err})
		} else if err != nil {
			return nil, err
		}
	}
	return found, nil
}

type survey struct {
	Archive
	stored map[string]bool
	seen   map[string]error // the objects that were read
}

// backup returns the first fault of a backup.
func (s survey) backup(ctx context.Context, t time.Time) error {
	x, err := s.Index(ctx, t)
	if err != nil {
		return err
	}
	for name, part := range x.Parts {
		err := s.once(path.Join("keys", name, part.Key), func() error {
			_, err := s.key(ctx, name, part.Key)
			return err
		})
		if errors.Is(err, ErrDeleted) {
			continue
		}
		if err != nil {
			return err
		}
		if slices.Contains(x.Incomplete, name) {
			return fmt.Errorf("organisation %s %w", name, errIncomplete)
		}
		for _, c := range part.Chunks {
			err := s.either(path.Join("data", name, c), func(object string) error { return s.chunk(ctx, object) })
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// chunk reads a marked chunk again, because a note may outlive the damage.
func (s survey) chunk(ctx context.Context, name string) error {
	if !s.stored[name] {
		return fmt.Errorf("%s %w", name, errMissing)
	}
	if !s.stored[name+damagedSuffix] {
		return nil
	}
	return s.once(name, func() error {
		_, err := s.get(ctx, name)
		return err
	})
}

func (s survey) once(name string, read func() error) error {
	err, done := s.seen[name]
	if !done {
		err = read()
		s.seen[name] = err
	}
	return err
}

// A Verdict is the result of Verify.
type Verdict struct {
	Damaged  []Damage
	Covered  []error // about objects whose other copy is intact
	Repaired bool    // those were restored from it
}

// Verify reads every object of every backup, and checks that the expected backups are
// there. Only the owner of the place may repair.
func (a Archive) Verify(ctx context.Context, expected []time.Time, repair bool) (Verdict, error) {
	v, scrub := Verdict{Repaired: repair}, Scrub{All: true, Repair: repair}
	if err := scrub.Run(ctx, a); err != nil {
		return v, err
	}
	for _, f := range scrub.Found {
		if f.HasCopy {
			v.Covered = append(v.Covered, f.Err)
		}
	}
	var err error
	v.Damaged, err = a.Survey(ctx, expected)
	return v, err
}

// Err describes all that was found, or is nil.
func (v Verdict) Err() error {
	const most = 20
	var all []error
	for _, d := range slices.Backward(v.Damaged) {
		all = append(all, fmt.Errorf("the backup of %s cannot be restored whole: %w", d.Backup.Format(TimeFormat), d.Err))
	}
	for _, err := range v.Covered {
		if v.Repaired {
			all = append(all, fmt.Errorf("%w, and was repaired from its copy", err))
		} else {
			all = append(all, fmt.Errorf("%w, but its copy is intact; the server can repair it: keepmq backup verify", err))
		}
	}
	if len(all) > most {
		all = append(all[:most], fmt.Errorf("and %d more", len(all)-most))
	}
	if len(v.Damaged) > 0 {
		all = append(all, errors.New("keepmq backup create writes again what the server still has, and keepmq backup drop deletes a backup"))
	}
	return errors.Join(all...)
}
