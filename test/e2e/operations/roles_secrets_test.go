package operations

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/x509"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

// A needle is a secret in the forms in which a process might have it.
type needle struct {
	what   string
	forms  [][]byte
	holder string // the search must find it there, or the search is broken; "": it need not be kept anywhere
	passes string // the roles that may have seen it
}

// needles reads the secrets of the installation, as only its operator can.
func (s *separate) needles(t *testing.T, password, session string) []needle {
	text := func(s string) [][]byte { return [][]byte{[]byte(s)} }
	all := []needle{
		{"the password", text(password), "", "console identity"},
		{"the session", text(session), "", "console identity"},
		{"the browser's client id", text("a:" + s.first.Org + ":browser"), "broker", "console identity backup"},
	}
	for _, name := range []string{"identity", "ca"} {
		var file struct {
			Keyset struct {
				Key []struct{ KeyData struct{ Value []byte } }
			}
		}
		require.OK(t, json.Unmarshal(read(t, s.dir(name)+"/master.key"), &file))
		key := file.Keyset.Key[0].KeyData.Value
		all = append(all, needle{name + "'s master key", append(text(base64.StdEncoding.EncodeToString(key)), key[len(key)-32:]), name, ""})
	}
	people, err := sql.Open("sqlite", "file:"+s.dir("identity")+"/keepmq.db?mode=ro")
	require.OK(t, err)
	defer people.Close()
	var hash string
	require.OK(t, people.QueryRow(`SELECT password FROM person WHERE password <> ''`).Scan(&hash))
	return append(append(all, needle{"the password's hash", text(hash), "identity", ""}), s.signingKeys(t)...)
}

func (s *separate) signingKeys(t *testing.T) (all []needle) {
	ctx := store.ForAll(t.Context())
	db, err := sqlite.Open(ctx, s.dir("ca")+"/keepmq.db")
	require.OK(t, err)
	defer db.Close()
	ring, err := keyring.Open(ctx, s.dir("ca"), db)
	require.OK(t, err)
	sealer, err := ring.Sealer(ctx, auth.OrgID(s.first.Org))
	require.OK(t, err)
	for _, from := range []string{"ca_authority WHERE role = 'root'", "ca_authority WHERE role <> 'root'", "ca_org_authority"} {
		var purpose string
		var sealed []byte
		require.OK(t, db.View(ctx, func(tx *store.Tx) error {
			return tx.QueryRowContext(ctx, `SELECT 'certificate key ' || serial, sealed_key FROM `+from).Scan(&purpose, &sealed)
		}))
		der := sealed
		if from == "ca_org_authority" {
			der, err = sealer.Open(nil, der, []byte(purpose))
			require.OK(t, err)
		}
		if keyring.Sealed(der) {
			der, err = ring.Open(purpose, der)
			require.OK(t, err)
		}
		key, err := x509.ParsePKCS8PrivateKey(der)
		require.OK(t, err)
		scalar, err := key.(*ecdsa.PrivateKey).Bytes()
		require.OK(t, err)
		reversed := slices.Clone(scalar) // as a big.Int holds it
		slices.Reverse(reversed)
		plain := needle{"the key of " + from, [][]byte{scalar, reversed}, "", "ca"}
		if strings.Contains(from, "<>") { // the issuing key stays in memory
			plain.holder = "ca"
		}
		all = append(all, plain, needle{"the sealed key of " + from, [][]byte{sealed}, "ca", ""})
	}
	return all
}

// searchSecrets searches the folder, the log and the memory of every role.
func (s *separate) searchSecrets(t *testing.T, password, session string) {
	needles := s.needles(t, password, session)
	var unread error
	for name, process := range s.processes {
		found := make([]bool, len(needles))
		search := func(b []byte) {
			for i, n := range needles {
				found[i] = found[i] || slices.ContainsFunc(n.forms, func(form []byte) bool { return bytes.Contains(b, form) })
			}
		}
		search([]byte(process.Log()))
		_ = filepath.WalkDir(s.dir(name), func(file string, _ fs.DirEntry, _ error) error {
			if filepath.Base(file) != "reserve" {
				b, _ := os.ReadFile(file) // folders, and files that come and go
				search(b)
			}
			return nil
		})
		unread = errors.Join(unread, searchMemory(process.PID(), search))
		for i, n := range needles {
			if found[i] && name != n.holder && !slices.Contains(strings.Fields(n.passes), name) {
				t.Errorf("%s has %s", name, n.what)
			} else if !found[i] && name == n.holder && unread == nil {
				t.Errorf("the search missed %s in %s", n.what, name)
			}
		}
	}
	if unread != nil {
		t.Skipf("searched only folders and logs: %v", unread)
	}
}

// searchMemory passes the writable memory of a child process to search, in overlapping pieces.
func searchMemory(pid int, search func([]byte)) error {
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		return err
	}
	defer memory.Close()
	regions, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	const step = 256 << 10
	piece, zeros := make([]byte, step+4096), make([]byte, step+4096)
	for line := range strings.Lines(string(regions)) {
		var from, to int64
		if _, err := fmt.Sscanf(line, "%x-%x rw", &from, &to); err != nil {
			continue
		}
		for ; from < to; from += step {
			n, _ := memory.ReadAt(piece[:min(to-from, int64(len(piece)))], from) // it may be unmapped by now
			if !bytes.Equal(piece[:n], zeros[:n]) {
				search(piece[:n])
			}
		}
	}
	return err
}
