package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

func TestReplacedPartIsRefused(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	db, err := sqlite.Open(ctx, dir+"/db")
	require.OK(t, err)
	defer db.Close()
	ring, err := keyring.Open(ctx, dir, db)
	require.OK(t, err)
	p, err := place.Open(ctx, place.Access{Address: t.TempDir()})
	require.OK(t, err)
	defer p.Close()
	operator, err := age.GenerateX25519Identity()
	require.OK(t, err)
	w := archive.Writer{Archive: archive.Archive{Place: p}, Ring: ring, Recipient: operator.Recipient().String(), Time: time.Unix(1e9, 0).UTC()}
	unlock := func() error {
		_, err := w.Commit(ctx)
		require.OK(t, err)
		b, err := w.At(ctx, time.Time{})
		require.OK(t, err)
		_, err = Unlock(ctx, b, []age.Identity{operator})
		return err
	}
	require.OK(t, w.WritePart(ctx, "abc123", about{}, nil))
	require.OK(t, w.WritePart(ctx, archive.Installation, about{Parts: 2, Digests: w.Digests()}, nil))
	require.OK(t, unlock())
	require.OK(t, w.WritePart(ctx, "abc123", about{Name: "other"}, nil))
	if err := unlock(); !strings.Contains(fmt.Sprint(err), "was replaced") {
		t.Error(err)
	}
}
