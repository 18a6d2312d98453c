package blob

import (
	"context"
	"errors"
	"path"
	"regexp"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

var objectName = regexp.MustCompile(`^[a-z0-9]{6}/[0-9a-f]+$`)

// ErrBusy says that Sweep left files alone because of an upload or a Hold.
var ErrBusy = errors.New("the store is busy")

func (s *Store) list(ctx context.Context, org auth.OrgID) (all []string, err error) {
	for _, b := range s.backends {
		names, err := b.list(ctx, org)
		if err != nil {
			return nil, err
		}
		all = append(all, names...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// Sweep deletes each file whose digest keep does not return for its organisation.
// If there is a bucket, it then moves the files on disk there.
func (s *Store) Sweep(ctx context.Context, keep func(auth.OrgID) ([]string, error)) error {
	names, err := s.list(ctx, "")
	byOrg := map[auth.OrgID][]string{}
	for _, name := range names {
		org := auth.OrgID(path.Dir(name))
		byOrg[org] = append(byOrg[org], name)
	}
	for org, names := range byOrg {
		err = errors.Join(err, s.sweep(ctx, org, names, keep))
	}
	if len(s.backends) > 1 {
		err = errors.Join(err, s.move(ctx))
	}
	return err
}

func (s *Store) sweep(ctx context.Context, org auth.OrgID, names []string, keep func(auth.OrgID) ([]string, error)) error {
	if !s.all.TryLock() {
		return ErrBusy
	}
	defer s.all.Unlock()
	if !s.lock(org).TryLock() {
		return ErrBusy
	}
	defer s.lock(org).Unlock()
	digests, err := keep(org)
	if err != nil {
		return err
	}
	kept := map[string]bool{}
	for _, digest := range digests {
		kept[s.name(Ref{Org: org, SHA256: digest})] = true
	}
	for _, name := range names {
		for _, b := range s.backends {
			if !kept[name] && err == nil {
				err = b.remove(ctx, name)
			}
		}
	}
	return err
}

func (s *Store) move(ctx context.Context) error {
	names, err := s.disk.list(ctx, "")
	for _, name := range names {
		r, size, err := s.disk.open(ctx, name, 0)
		if err == nil {
			err = errors.Join(s.put(ctx, name, size, r), r.Close())
		}
		if err != nil {
			return err
		}
	}
	return err
}
