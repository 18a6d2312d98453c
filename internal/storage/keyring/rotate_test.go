package keyring

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	tinkpb "github.com/tink-crypto/tink-go/v2/proto/tink_go_proto"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func change(t testing.TB, r *Ring, fn func(*store.Tx) error) error {
	return r.db.Update(store.ForAll(t.Context()), fn)
}

// addMasterKey is the first step of a rotation.
func addMasterKey(t testing.TB, m *Master) KeyID {
	t.Helper()
	u, id, err := m.NewUpdate(nil)
	require.OK(t, err)
	require.OK(t, m.Apply(t.Context(), u))
	return id
}

func rotateAll(t testing.TB, r *Ring) KeyID {
	t.Helper()
	id := addMasterKey(t, r.master)
	require.OK(t, change(t, r, func(tx *store.Tx) error {
		_, err := r.RotateAll(t.Context(), tx, id, nil)
		return err
	}))
	return id
}

func opens(s *Sealer, sealed []byte) bool {
	plain, err := s.Open(nil, sealed, nil)
	return err == nil && string(plain) == "text"
}

func sealText(s *Sealer) []byte { return s.Seal(nil, []byte("text"), nil) }

func TestRotationKeepsOldDataAndShutsOutOldKeys(t *testing.T) {
	dir := t.TempDir()
	db := openDB(t, dir)
	r := openRing(t, dir, db)
	s := create(t, r, "abc123")
	create(t, r, "xyz789")
	stale := openRing(t, dir, db) // a process that has every key from before
	staleSealer := sealer(t, stale, "abc123")
	oldMessage, oldMAC := sealText(s), r.MAC("token")
	oldSecret, err := r.Seal("secret", []byte("text"))
	require.OK(t, err)
	oldTickets, err := r.TicketKeys(t.Context(), "mqtt", time.Now())
	require.OK(t, err)

	rotateAll(t, r)

	newMessage := sealText(s)
	newSecret, err := r.Seal("secret", []byte("text"))
	require.OK(t, err)
	for _, ring := range []*Ring{r, openRing(t, dir, db)} {
		for _, sealed := range [][]byte{oldSecret, newSecret} {
			_, err := ring.Open("secret", sealed)
			require.OK(t, err)
		}
		if s := sealer(t, ring, "abc123"); !opens(s, oldMessage) || !opens(s, newMessage) || !bytes.Equal(ring.MAC("token"), oldMAC) {
			t.Error("a message or a hash has not survived the rotation")
		}
	}
	if !opens(staleSealer, oldMessage) || opens(staleSealer, newMessage) {
		t.Error("the old data key must open the old message, and not the new one")
	}
	if _, err := stale.Open("secret", newSecret); err == nil {
		t.Error("the old installation key opens a new secret")
	}
	create(t, r, "new456")
	for _, org := range []auth.OrgID{"xyz789", "new456"} {
		if _, err := stale.Sealer(t.Context(), org); err == nil {
			t.Errorf("the old master key opens the row of %s", org)
		}
	}
	newTickets, err := r.TicketKeys(t.Context(), "mqtt", time.Now())
	require.OK(t, err)
	if slices.Contains(newTickets, oldTickets[0]) || slices.Contains(newTickets, oldTickets[1]) {
		t.Error("an old ticket key is still accepted")
	}
}

func TestUncommittedKeysAreNotUsed(t *testing.T) {
	dir := t.TempDir()
	db := openDB(t, dir)
	r := openRing(t, dir, db)
	s := create(t, r, "abc123")
	otherNode := openRing(t, dir, db) // the new master key never reaches it
	id := addMasterKey(t, r.master)
	undo := errors.New("undo")
	err := change(t, r, func(tx *store.Tx) error {
		_, err := r.RotateAll(t.Context(), tx, id, nil)
		return errors.Join(err, undo)
	})
	if !errors.Is(err, undo) {
		t.Fatal(err)
	}
	later := create(t, openRing(t, dir, db), "xyz789")
	if !opens(sealer(t, otherNode, "abc123"), sealText(s)) || !opens(sealer(t, otherNode, "xyz789"), sealText(later)) {
		t.Error("something was sealed with a key that was not committed")
	}
}

func TestRotationUnderLoad(t *testing.T) {
	dir := t.TempDir()
	db := openDB(t, dir)
	r := openRing(t, dir, db)
	s := create(t, r, "abc123")
	var sealed [][]byte
	var orgs []auth.OrgID
	var workers sync.WaitGroup
	workers.Go(func() {
		for i := range 20 {
			org := auth.OrgID(fmt.Sprintf("org%03d", i))
			if err := change(t, r, func(tx *store.Tx) error { return r.Create(t.Context(), tx, org) }); err != nil {
				t.Error(err)
			}
			orgs, sealed = append(orgs, org), append(sealed, sealText(s))
		}
	})
	var last KeyID
	for range 5 {
		last = rotateAll(t, r)
	}
	workers.Wait()
	restarted := openRing(t, dir, db)
	for i, org := range orgs {
		info, err := restarted.Info(t.Context(), org)
		if err != nil || info.Master != last || !opens(sealer(t, restarted, "abc123"), sealed[i]) {
			t.Errorf("%s: %+v, %v; want master key %v and a message that opens", org, info, err, last)
		}
	}
}

func TestRotateOrg(t *testing.T) {
	dir := t.TempDir()
	db := openDB(t, dir)
	r := openRing(t, dir, db)
	s, neighbour := create(t, r, "abc123"), create(t, r, "xyz789")
	stale := openRing(t, dir, db)
	staleOwn, staleNeighbour := sealer(t, stale, "abc123"), sealer(t, stale, "xyz789")
	old := sealText(s)
	rotate := func(tx *store.Tx) error { return r.RotateOrg(t.Context(), tx, "abc123", nil) }
	require.OK(t, change(t, r, rotate))
	if opens(staleOwn, sealText(s)) || !opens(staleNeighbour, sealText(neighbour)) {
		t.Error("exactly one organisation's key must change")
	}
	if plain, err := s.Open(old[headerSize:headerSize], old, nil); string(plain) != "text" {
		t.Errorf("opening an older generation in place: %q, %v", plain, err)
	}
	err := change(t, r, func(tx *store.Tx) (err error) {
		for i := 0; i < maxOrgGenerations && err == nil; i++ {
			err = rotate(tx)
		}
		return err
	})
	if errs.CodeOf(err) != errs.Exhausted {
		t.Errorf("beyond the limit: %v", err)
	}
}

func TestDamagedKeyDoesNotPreventRotation(t *testing.T) {
	r := newRing(t)
	create(t, r, "abc123")
	create(t, r, "xyz789")
	id := addMasterKey(t, r.master)
	var damaged []auth.OrgID
	require.OK(t, change(t, r, func(tx *store.Tx) error {
		_, err := tx.ExecContext(t.Context(), `UPDATE data_key SET wrapped = `+dbtest.Blob("00")+` WHERE name = 'org:abc123'`)
		if err == nil {
			damaged, err = r.RotateAll(t.Context(), tx, id, nil)
		}
		return err
	}))
	info, err := r.Info(t.Context(), "xyz789")
	if err != nil || info.Generations != 2 || !slices.Equal(damaged, []auth.OrgID{"abc123"}) {
		t.Errorf("%+v, %v, damaged %v", info, err, damaged)
	}
}

func TestImportNeverSealsWithTheKeysOfABackup(t *testing.T) {
	r, backup := newRing(t), newRing(t)
	own := sealText(create(t, r, "abc123"))
	mac := r.MAC("token")
	secret, err := backup.Seal("secret", []byte("text"))
	require.OK(t, err)
	for org, generations := range map[auth.OrgID]int{"abc123": 3, "xyz789": 2} { // r has the first
		old := create(t, backup, org)
		for range 2 {
			require.OK(t, change(t, r, func(tx *store.Tx) error { return r.Import(t.Context(), tx, backup, org) }))
		}
		s := sealer(t, r, org)
		if !opens(s, sealText(old)) || opens(old, sealText(s)) || s.generations() != generations {
			t.Errorf("%s: want the backup's generation once, and only for opening", org)
		}
	}
	if !opens(sealer(t, r, "abc123"), own) {
		t.Error("the server's own generation is lost")
	}
	restarted, err := OpenWith(t.Context(), r.master, r.db)
	require.OK(t, err)
	if _, err := restarted.Open("secret", secret); err != nil || !bytes.Equal(restarted.MAC("token"), mac) {
		t.Errorf("the backup's secret does not open (%v), or hashes have changed", err)
	}
}

func TestRotationWritesThroughALink(t *testing.T) {
	dir, elsewhere := t.TempDir(), filepath.Join(t.TempDir(), "key")
	db := openDB(t, dir)
	r := openRing(t, dir, db)
	link := filepath.Join(dir, MasterName)
	require.OK(t, os.Rename(link, elsewhere))
	require.OK(t, os.Symlink(elsewhere, link))
	rotateAll(t, r)
	if target, err := os.Readlink(link); target != elsewhere {
		t.Errorf("the link is gone: %v", err)
	}
	openRing(t, dir, db)
}

func TestCheckNoticesAnOlderFile(t *testing.T) {
	r := newRing(t)
	old, err := os.ReadFile(r.master.path)
	require.OK(t, err)
	rotateAll(t, r)
	require.OK(t, os.WriteFile(r.master.path, old, 0o600))
	if c, _ := r.master.Check(t.Context()); !strings.Contains(c.Problem, "older") {
		t.Errorf("%+v", c)
	}
	rotateAll(t, r)
	if c, _ := r.master.Check(t.Context()); c.Problem != "" {
		t.Errorf("after the remedy: %+v", c)
	}
}

// The limit on generations must come before those on the file and on the message to a new node.
func TestLargestMasterKeyFits(t *testing.T) {
	keys := &masterKeys{set: new(tinkpb.Keyset)}
	for range maxMasterKeys {
		one, err := new(masterKeys).withNewKey()
		require.OK(t, err)
		keys.set.Key, keys.set.PrimaryKeyId = append(keys.set.Key, one.set.GetKey()...), one.set.GetPrimaryKeyId()
	}
	m := new(Master)
	m.state.Store(&masterState{keys, Protection{Kind: File}})
	shared, err := m.Share()
	require.OK(t, err)
	if len(shared) > 240<<10 {
		t.Errorf("%d bytes", len(shared))
	}
	if _, _, err := m.NewUpdate(nil); errs.CodeOf(err) != errs.Exhausted {
		t.Errorf("beyond the limit: %v", err)
	}
}

func TestProtectionNamesCannotLeaveTheirPath(t *testing.T) {
	vault := func(address, mount, name string) Protection {
		return Protection{Kind: Vault, Address: address, Mount: mount, Name: name}
	}
	require.OK(t, vault("https://vault.example.com:8200", "team/transit", "keepmq").Validate())
	for _, p := range []Protection{
		{}, {Kind: "gcp", Name: "k"}, {Kind: File, Name: "k"}, {Kind: Systemd}, {Kind: Systemd, Name: "../key"}, {Kind: Systemd, Name: ".."},
		{Kind: AWSKMS, Name: "alias/a b"}, {Kind: AWSKMS, Name: "k", Address: "https://example.com"},
		vault("http://vault.example.com", "transit", "k"), vault("https://user:token@vault.example.com", "transit", "k"),
		vault("https://vault.example.com", "transit/../sys", "k"), vault("https://vault.example.com", "transit", "k?x"),
	} {
		if err := p.Validate(); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%#v: %v", p, err)
		}
	}
}
