package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxOtherBackups is how many other backups are read in search of a lost file.
const maxOtherBackups = 8

// A fileRestore brings back the files of one organisation's artifacts.
type fileRestore struct {
	blobs   *blob.Store
	sealer  *keyring.Sealer
	org     auth.OrgID
	missing []blob.Ref
}

// restoreArtifacts stores the files that the restored state refers to, and checks each
// against its digest. It leaves intact files alone. A file never changes, so one that is
// lost in this backup may come from any other.
func (src *Source) restoreArtifacts(ctx context.Context, org auth.OrgID, state store.DB, sealer *keyring.Sealer, blobs *blob.Store) error {
	files, err := store.Read(store.ForAll(ctx), state, func(tx *store.Tx) (map[blob.Ref][]string, error) {
		return artifact.Files(ctx, tx, org)
	})
	if err != nil {
		return err
	}
	r := &fileRestore{blobs: blobs, sealer: sealer, org: org, missing: slices.Collect(maps.Keys(files))}
	if err := r.check(ctx); err != nil {
		return err
	}
	gaps, err := r.readFrom(ctx, src.parts[string(org)].Reader)
	if err != nil {
		return err
	}
	lacking := r.missing
	if err := src.searchOthers(ctx, r); err != nil {
		return err
	}
	for _, f := range lacking {
		if !slices.Contains(r.missing, f) {
			src.Borrowed = append(src.Borrowed, fmt.Sprintf("%s of organisation %s", some(files[f], ", "), org))
		}
	}
	slices.Sort(src.Borrowed)
	var versions []string
	for _, f := range r.missing {
		versions = append(versions, files[f]...)
	}
	slices.Sort(versions)
	for _, v := range versions {
		if gaps {
			src.lose(org, "artifact "+v+"; push it again")
		} else {
			src.lose(org, "artifact "+v+", which was damaged or missing on the server already; push it again")
			src.losses[len(src.losses)-1].beforeBackup = true
		}
	}
	src.lostFiles = append(src.lostFiles, r.missing...)
	src.Files += int64(len(files) - len(r.missing))
	return nil
}

// check removes the intact files from r.missing.
func (r *fileRestore) check(ctx context.Context) error {
	var still []blob.Ref
	for _, f := range r.missing {
		intact, err := r.blobs.Intact(ctx, r.sealer, f)
		if err != nil {
			return err
		}
		if !intact {
			still = append(still, f)
		}
	}
	r.missing = still
	return nil
}

// readFrom takes the missing files from one backup, and reports whether it has lost chunks.
func (r *fileRestore) readFrom(ctx context.Context, part *archive.Reader) (gaps bool, err error) {
	if len(r.missing) == 0 {
		return false, nil
	}
	records := part.Salvage(ctx, streamArtifacts, func() { gaps = true })
	if err := r.blobs.Import(ctx, r.org, records, r.missing); err != nil {
		return gaps, err
	}
	return gaps, r.check(ctx)
}

// searchOthers looks for the missing files in backups that have chunks not yet read.
func (src *Source) searchOthers(ctx context.Context, r *fileRestore) error {
	if len(r.missing) == 0 {
		return nil
	}
	read := map[string]bool{}
	markRead := func(part *archive.Reader) (anyNew bool) {
		for _, c := range part.Streams[streamArtifacts] {
			anyNew = anyNew || !read[c.Name]
			read[c.Name] = true
		}
		return anyNew
	}
	markRead(src.parts[string(r.org)].Reader)
	left := maxOtherBackups
	for other, err := range src.backup.Others(ctx) {
		if err != nil {
			return err
		}
		part := src.openOther(ctx, other, string(r.org))
		if part == nil || !markRead(part) {
			continue
		}
		if _, err := r.readFrom(ctx, part); err != nil {
			return err
		}
		left--
		if left == 0 || len(r.missing) == 0 {
			break
		}
	}
	return nil
}

// openOther opens a part of another backup. It returns nil if none of the available keys opens it.
func (src *Source) openOther(ctx context.Context, other archive.Backup, name string) *archive.Reader {
	part, err := other.Open(name, src.parts[name].key)
	if !errors.Is(err, archive.ErrDamaged) {
		return part
	}
	key, err := other.Unlock(ctx, name, src.operator)
	if err != nil {
		return nil
	}
	part, _ = other.Open(name, key) // nil after an error
	return part
}

// quarantineLost withdraws the artifacts whose files were not restored.
func (src *Source) quarantineLost(ctx context.Context, tx *store.Tx) error {
	for _, f := range src.lostFiles {
		if err := artifact.QuarantineLost(ctx, tx, f); err != nil {
			return err
		}
	}
	return nil
}
