// Package privatefile creates files that no other user can read, in whatever folder.
//
// On Unix that is mode 0600. Windows ignores modes, and a new file there inherits its
// folder's access list, so this package gives it a list of its own as it is created.
package privatefile

import (
	"crypto/rand"
	"os"
	"path/filepath"
)

// CreateTemp is Create for a random name in dir that starts with prefix.
func CreateTemp(dir, prefix string) (*os.File, error) {
	return Create(filepath.Join(dir, prefix+rand.Text()))
}
