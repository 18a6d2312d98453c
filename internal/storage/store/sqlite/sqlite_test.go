package sqlite

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/storetest"
)

func TestContract(t *testing.T) {
	openAt := func(t *testing.T, path string) store.DB {
		db, err := Open(t.Context(), path)
		if err != nil {
			t.Fatal(err)
		}
		return db
	}
	storetest.Test(t,
		func(t *testing.T) store.DB { return openAt(t, olderFile(t)) },
		func(t *testing.T, db store.DB) store.DB {
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
			return openAt(t, db.(*DB).path)
		})
}

var lastButOne struct {
	sync.Mutex
	file []byte
}

// olderFile returns an empty database that lacks only the last migration. With the race
// detector, running all of them takes over a second.
func olderFile(t *testing.T) string {
	t.Helper()
	lastButOne.Lock()
	defer lastButOne.Unlock()
	path := filepath.Join(t.TempDir(), "keepmq.db")
	if lastButOne.file == nil {
		db, err := OpenAt(t.Context(), path+".first", Version()-1)
		if err == nil {
			err = db.Close()
		}
		if err == nil {
			lastButOne.file, err = os.ReadFile(path + ".first")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(path, lastButOne.file, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
