package backup

import (
	"context"
	"errors"

	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// files returns the files of the data folder, with the master key unprotected: a backup is already encrypted, and must remain usable
// without the key service. The key is read after the snapshot was taken, and generations are only ever added to it, so it opens all rows.
func (s *Service) files(leftOut func(path string)) archive.Records {
	return func(add func(key, value []byte) error) error {
		master, err := s.Ring.Master().Export()
		if err != nil {
			return err
		}
		defer clear(master)
		if err := add([]byte(keyring.MasterName), master); err != nil {
			return err
		}
		return readFiles(s.Dir, append([]string{keyring.MasterName + "*"}, s.Skip...), leftOut)(add)
	}
}

// Protection describes the key service that the server had, or is "". A restored server has no key service.
func (src *Source) Protection() string { return src.parts[archive.Installation].about.Protection }

// openRing opens the keys in the state of a backup of this installation.
func (s *Service) openRing(ctx context.Context, src *Source, state store.DB) (*keyring.Ring, error) {
	ring, err := keyring.OpenWith(ctx, s.Ring.Master(), state)
	if err == nil {
		return ring, nil
	}
	// The server was restored from an earlier backup, and so has missed a rotation.
	return src.openOwnRing(ctx, state)
}

// openOwnRing opens the keys in the state of a backup with the master key that the backup has.
func (src *Source) openOwnRing(ctx context.Context, state store.DB) (*keyring.Ring, error) {
	var text []byte
	err := src.parts[archive.Installation].Stream(ctx, streamFiles)(func(name, piece []byte) error {
		if string(name) == keyring.MasterName {
			text = append(text, piece...)
		}
		return nil
	})
	defer clear(text)
	if err != nil {
		return nil, fatalDamage("its master key is lost", err)
	}
	master, err := keyring.ImportMaster(text)
	if err != nil {
		return nil, errors.New("the backup has no readable master key")
	}
	return keyring.OpenWith(ctx, master, state)
}
