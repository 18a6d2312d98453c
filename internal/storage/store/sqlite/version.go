package sqlite

import (
	"context"
	"io/fs"
	"slices"

	"github.com/pressly/goose/v3"

	"github.com/keepmq/keepmq/internal/storage/store/migrations"
)

// Version returns the version of the schema that this program uses.
func Version() int64 {
	n, _ := newestStep(migrations.Files()) // Open would fail on a bad name
	return n
}

// OpenAt is Open that stops at an older version of the schema, to load rows of that time.
func OpenAt(ctx context.Context, path string, version int64) (*DB, error) {
	return open(ctx, path, stepsUpTo{migrations.Files(), version})
}

type stepsUpTo struct {
	fs.FS
	version int64
}

func (s stepsUpTo) ReadDir(name string) ([]fs.DirEntry, error) {
	all, err := fs.ReadDir(s.FS, name)
	return slices.DeleteFunc(all, func(e fs.DirEntry) bool {
		n, _ := goose.NumericComponent(e.Name())
		return n > s.version
	}), err
}
