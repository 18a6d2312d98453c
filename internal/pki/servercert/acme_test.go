package servercert

import (
	"errors"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/acme/autocert"

	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

const failedProof = `{"status":"invalid","identifier":{"value":"a.example"},"challenges":[{"error":{"type":"dns","detail":"no\nrecord"}}]}`

func TestACMEStateWithoutDirectory(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const name, first, second = "a.example", "https://127.0.0.1/1", "https://127.0.0.1/2"
	ctx, dir := t.Context(), t.TempDir()
	db, err := sqlite.Open(ctx, filepath.Join(dir, "state.db"))
	check(err)
	defer db.Close()
	ring, err := keyring.Open(ctx, dir, db)
	check(err)
	old := &cache{db, ring}
	cert, key := newPKI(t).leaf(t, ecKey(t), nil, name)
	check(old.Put(ctx, name, append(key, cert...)))
	check(old.Put(ctx, accountEntry, []byte("account")))
	start := func(directory string) *authority {
		a, err := newAuthority(ACME{Directory: directory, Names: []string{name}}, Config{DB: db, Ring: ring, Log: slog.New(slog.DiscardHandler)})
		check(err)
		a.proofs.next = http.NewFileTransport(http.Dir(t.TempDir())) // no authority answers
		a.load(ctx)
		return a
	}
	a := start(first)
	if _, err := a.manager.Cache.Get(ctx, name); a.have[name] == nil || !errors.Is(err, autocert.ErrCacheMiss) {
		t.Errorf("the old certificate must be served, and a new one ordered: %v", err)
	}
	for _, directory := range []string{first, second, first} {
		if got, _ := old.of(directory).Get(ctx, accountEntry); (string(got) == "account") != (directory == first) {
			t.Errorf("%s has the account %q", directory, got)
		}
	}
	check(a.manager.Cache.Put(ctx, name, append(key, cert...)))
	if start(first).have[name] == nil || start(second).have[name] != nil {
		t.Error("a certificate must belong to its directory alone")
	}

	a.proofs.noteAuthorization([]byte(failedProof)) // as in a renewal
	for range 2 {
		if a.get(ctx, new(sync.Mutex), name); !strings.Contains(a.problems[name], "dns: no") {
			t.Errorf("after a failed renewal: %q", a.problems[name])
		}
	}
}

func FuzzAuthorization(f *testing.F) {
	f.Add([]byte(failedProof))
	f.Fuzz(func(t *testing.T, body []byte) {
		p := proofWatcher{names: []string{"a.example"}, failures: map[string]error{}}
		p.noteAuthorization(body)
		if err := p.take("a.example"); len(p.failures) > 0 || err != nil && strings.ContainsAny(err.Error(), "\n\x1b") {
			t.Errorf("%v, %v", err, p.failures)
		}
	})
}
