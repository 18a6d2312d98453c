package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

func TestReplacedPartIsRefused(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, dir := t.Context(), t.TempDir()
	db, err := sqlite.Open(ctx, dir+"/db")
	check(err)
	defer db.Close()
	ring, err := keyring.Open(ctx, dir, db)
	check(err)
	p, err := place.Open(ctx, place.Access{Address: t.TempDir()})
	check(err)
	defer p.Close()
	operator, err := age.GenerateX25519Identity()
	check(err)
	w := archive.Writer{Archive: archive.Archive{Place: p}, Ring: ring, Recipient: operator.Recipient().String(), Time: time.Unix(1e9, 0).UTC()}
	unlock := func() error {
		_, err := w.Commit(ctx)
		check(err)
		b, err := w.At(ctx, time.Time{})
		check(err)
		_, err = Unlock(ctx, b, []age.Identity{operator})
		return err
	}
	check(w.WritePart(ctx, "abc123", about{}, nil))
	check(w.WritePart(ctx, archive.Installation, about{Parts: 2, Digests: w.Digests()}, nil))
	check(unlock())
	check(w.WritePart(ctx, "abc123", about{Name: "other"}, nil))
	if err := unlock(); !strings.Contains(fmt.Sprint(err), "was replaced") {
		t.Error(err)
	}
}
