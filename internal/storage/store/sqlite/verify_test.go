package sqlite

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/keepmq/keepmq/internal/base/testtier"
)

var (
	damageSeed   = flag.Uint64("damage.seed", 1, "seed of the damage test")
	damagePlaces = flag.Int("damage.places", 8, "places in each file that get each kind of damage")
)

var oneTable = fstest.MapFS{"0001_keys.sql": {Data: []byte("-- +goose Up\nCREATE TABLE data_key (name TEXT PRIMARY KEY, wrapped BYTEA, created_at BIGINT);")}}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contents(t *testing.T, db *DB) (all string) {
	t.Helper()
	noError(t, db.read.QueryRow(`SELECT group_concat(name || hex(wrapped) ORDER BY name) FROM data_key`).Scan(&all))
	return all
}

// Whatever is damaged, the database opens with every committed row or is refused.
func TestDamage(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	r := rand.New(rand.NewPCG(*damageSeed, 0))
	path := filepath.Join(t.TempDir(), "keepmq.db")
	db, err := open(t.Context(), path, oneTable)
	noError(t, err)
	defer db.Close()
	var synced []byte
	for i := range 60 {
		noError(t, put(t.Context(), db, fmt.Sprint(i), bytes.Repeat([]byte{byte(i)}, 1+r.IntN(2000))))
		if i == 25 {
			noError(t, db.checkpoint(1))
			synced, err = os.ReadFile(path + SumsSuffix)
			noError(t, err)
		}
	}
	want, files := contents(t, db), map[string][]byte{} // as kill -9 leaves them
	suffixes := []string{"", "-wal", SumsSuffix}
	for _, suffix := range suffixes {
		files[suffix], err = os.ReadFile(path + suffix)
		noError(t, err)
	}
	try := func(how, damaged string, b []byte, mustOpen bool) Verdict {
		path := filepath.Join(t.TempDir(), "keepmq.db")
		for suffix, whole := range files {
			noError(t, os.WriteFile(path+suffix, whole, 0o600))
		}
		noError(t, os.WriteFile(path+damaged, b, 0o600))
		db, err := open(t.Context(), path, oneTable)
		if err != nil {
			if mustOpen || !strings.Contains(err.Error(), "a backup") {
				t.Errorf("keepmq.db%s, %s: %v", damaged, how, err)
			}
			return Verdict{}
		}
		if contents(t, db) != want {
			t.Errorf("keepmq.db%s, %s: rows changed or went missing in silence", damaged, how)
		}
		noError(t, db.Close())
		if v, err := Verify(path); err != nil || v.Corrected > 0 || v.Unchecked {
			t.Errorf("keepmq.db%s, %s: still damaged afterwards: %v, unchecked %v", damaged, how, err, v.Unchecked)
		}
		return db.Verdict()
	}
	if v := try("power cut", SumsSuffix, synced, true); v.Unchecked || v.Corrected > 0 {
		t.Error("checksums that lag are reported as damage")
	}
	corrected := 0
	for _, suffix := range suffixes {
		whole := files[suffix]
		try("empty", suffix, nil, suffix == SumsSuffix)
		for i := range *damagePlaces {
			at := (i*len(whole) + r.IntN(len(whole))) / *damagePlaces
			b := bytes.Clone(whole)
			b[at] ^= 1 << r.IntN(8)
			corrected += try(fmt.Sprint("bit at ", at), suffix, b, suffix == SumsSuffix || suffix == "" && at >= 100).Corrected
			copy(b[at:], "not what was written")
			try(fmt.Sprint("noise at ", at), suffix, b, suffix == SumsSuffix)
			try(fmt.Sprint("cut at ", at), suffix, whole[:at], suffix == SumsSuffix)
		}
	}
	if corrected == 0 {
		t.Error("no flipped bit was reported")
	}
}

func FuzzSums(f *testing.F) {
	f.Add(append(position{pages: 1}.encode(), encodeSum(1, 7)...))
	f.Add(be.AppendUint32(nil, walMagic))
	f.Fuzz(func(t *testing.T, b []byte) {
		if p, ok := parsePosition(b); ok && !bytes.HasPrefix(b, p.encode()) {
			t.Errorf("%+v is written differently", p)
		}
		if sum, ok := parseSum(b, 1); ok && !bytes.HasPrefix(b[sumsHeader:], encodeSum(1, sum)) {
			t.Errorf("%d is written differently", sum)
		}
		if _, frames, err := readLog(bytes.NewReader(b)); err != nil || len(frames)*frameSize > len(b) {
			t.Errorf("%d frames, %v", len(frames), err)
		}
	})
}
