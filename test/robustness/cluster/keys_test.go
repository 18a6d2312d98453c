package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/operations/keys/keyservice/vaulttest"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
	"github.com/keepmq/keepmq/test/framework/server"
)

func startVault(t *testing.T) *vaulttest.Vault {
	return vaulttest.Start(t, fmt.Sprint("127.0.0.1:", server.FreePort(t)))
}

// retain stores a message under that name in every organisation.
func (n *node) retain(name string) {
	n.t.Helper()
	for _, user := range n.users {
		c := n.client(user.as("writer"))
		require.OK(n.t, errors.Join(c.publish(name, "kept "+name, true), c.Close()))
	}
}

func (n *node) checkRetained(names ...string) {
	n.t.Helper()
	for _, user := range n.users {
		for _, name := range names {
			c := n.client(user.as("reader"))
			got, err := c.retained(name)
			require.OK(n.t, errors.Join(err, matches("^kept "+name+"$", got), c.Close()))
		}
	}
}

// fails checks that a command fails for the given reason.
func (n *node) fails(why string, args ...string) {
	n.t.Helper()
	out, err := n.run(args...)
	require.OK(n.t, errors.Join(expect(err != nil, "keepmq %v succeeded", args), matches(why, out)))
}

func TestKeysOfOneServer(t *testing.T) {
	t.Parallel()
	vault := startVault(t)
	s := newServer(t, options{env: vault.Env()})
	n, place := s.nodes[0], t.TempDir()
	n.retain("plain")
	n.keepmq("backup", "key")
	n.keepmq("backup", "create", "--to", place)
	plainFile, err := os.ReadFile(filepath.Join(n.data, "master.key"))
	require.OK(t, err)
	ending, _ := vault.Post("auth/token/create", vaulttest.Object{"policies": []string{"server"}, "explicit_max_ttl": "2h"})["auth"].(vaulttest.Object)
	require.OK(t, os.WriteFile(vault.TokenFile, fmt.Append(nil, ending["client_token"]), 0o600))
	out := n.keepmq("key", "protect", "--vault", vault.URL, "--name", "keepmq")
	require.OK(t, matches(`Warning: .*has a fixed end`, out))
	require.OK(t, matches(`(?s)generation 2.*Protected by: +the key transit/keepmq.*not encrypted again`, out))
	require.OK(t, matches(`Generation: +3`, n.keepmq("key", "rotate", "--org", s.users[0].org)))
	n.keepmq("restore", "--from", place, "--org", s.users[0].org, "--yes")
	n.retain("protected")
	n.keepmq("backup", "create")

	vault.Seal()
	n.retain("outage")
	n.fails("could not start again.*Vault is sealed", "key", "status")
	n.fails("nothing was changed.*Vault is sealed", "key", "rotate")
	n.kill()
	n.checkCopyIsUseless(plainFile)
	n.start()
	n.doctorSays("waiting for its key service.*Vault is sealed")
	n.fails("waiting for its key service", "welcome", "--data", n.data)
	for path, want := range map[string]int{"/healthz": http.StatusOK, "/readyz": http.StatusServiceUnavailable} {
		got, err := n.probeStatus(path)
		require.OK(t, errors.Join(err, expect(got == want, "%s answers %d", path, got)))
	}

	restored := s.newNode()
	require.OK(t, matches("master key is a plain file here", n.keepmq("restore", "--from", place, "--data", restored.data)))
	restored.start()
	restored.ready()
	restored.checkRetained("plain", "protected")
	restored.stop()

	vault.Unseal()
	n.ready()
	n.checkRetained("plain", "protected", "outage")
	n.keepmq("key", "status")
	require.OK(t, matches("file permissions only", n.keepmq("key", "protect", "--file")))
	vault.Seal()
	n.stop()
	n.start()
	n.ready()
	n.checkRetained("plain", "protected", "outage")
}

// checkCopyIsUseless tries to start a copy of the folder without the key service, and then with the
// master key from before it was protected.
func (n *node) checkCopyIsUseless(plainFile []byte) {
	data := filepath.Join(n.t.TempDir(), "data")
	require.OK(n.t, exec.Command("cp", "-a", n.data, data).Run())
	serve := []string{"serve", "--data", data, "--mqtt", "127.0.0.1:0", "--https", "127.0.0.1:0"}
	n.fails("cannot unlock the master key.*VAULT_ADDR is not set", serve...)
	require.OK(n.t, os.WriteFile(filepath.Join(data, "master.key"), plainFile, 0o600))
	n.fails("does not open the stored keys", serve...)
}

func TestRotationSurvivesKillsAndAFullDisk(t *testing.T) {
	t.Parallel()
	s := newServer(t, options{})
	n, file := s.nodes[0], filepath.Join(s.nodes[0].data, "master.key")
	place := t.TempDir()
	n.retain("first")
	n.keepmq("backup", "key")
	n.keepmq("backup", "create", "--to", place)
	s.startLoad()
	size := func() int64 {
		info, err := os.Stat(file)
		require.OK(t, err) // at no moment is it missing
		return info.Size()
	}
	// The kills come at once after the file has changed, and later and later around the commit.
	for round := range 5 {
		before, ended := size(), make(chan error, 1)
		go func() { ended <- n.do(n.token, "POST", "/server/keys/rotate", nil, nil) }()
		for began := time.Now(); size() == before; time.Sleep(50 * time.Microsecond) {
			require.OK(t, expect(time.Since(began) < timeout, "the master key does not change"))
		}
		time.Sleep(time.Duration(round*round) * 500 * time.Microsecond)
		n.kill()
		<-ended
		n.start()
		n.ready()
		s.load.flows()
	}
	s.load.finish()

	if os.Geteuid() == 0 {
		free := n.fillDisk()
		require.EventuallyOK(t, timeout, "the disk is full", func() error {
			return matches("was not changed.*no space", n.do(n.token, "POST", "/server/keys/rotate", nil, nil))
		})
		n.kill()
		free()
		n.start()
		n.ready()
	}
	n.keepmq("key", "rotate")
	n.keepmq("key", "status")
	n.checkRetained("first")

	restored := s.newNode()
	n.keepmq("restore", "--from", place, "--data", restored.data)
	restored.start()
	restored.ready()
	restored.checkRetained("first")
}

func TestKeysOfACluster(t *testing.T) {
	t.Parallel()
	vault := startVault(t)
	s := newCluster(t, options{env: vault.Env()})
	s.nodes[0].retain("before")
	removed := s.nodes[2]
	removed.kill()
	s.setNodes(s.except(removed))
	s.served(s.nodes...)
	s.nodes[0].fails(fmt.Sprintf("nothing was changed: %v .*does not answer", removed), "key", "rotate")
	s.nodes[0].cluster("remove", "3")
	require.EventuallyOK(t, timeout, "the rotation is accepted", func() error {
		_, err := s.nodes[1].run("key", "protect", "--vault", vault.URL, "--name", "keepmq")
		return err
	})
	s.nodes[0].retain("after")

	joined := s.join()
	protection, err := keyring.ReadProtection(joined.data)
	require.OK(t, errors.Join(err, expect(protection.Kind == keyring.Vault, "the new node's master key: %v", protection)))
	leader := s.leader(0)
	require.OK(t, matches(`(Unlocks on: +node.*\n){3}`, joined.keepmq("key", "status")))
	vault.Seal()
	leader.kill()
	others := s.except(leader)
	s.served(others...)
	others[0].checkRetained("before", "after")
	vault.Unseal()
	leader.start()
	s.healthy()
	joined.keepmq("key", "rotate")
	s.load.flows()
	s.finish()

	// A backup has the messages as they were sealed.
	place, copied := t.TempDir(), filepath.Join(t.TempDir(), "data")
	joined.keepmq("backup", "key")
	require.EventuallyOK(t, timeout, "a backup is made", func() error { // a group that moves to another node ends one
		_, err := joined.run("backup", "create", "--to", place, "--take-over")
		return err
	})
	joined.keepmq("restore", "--from", place, "--data", copied)
	removed.checkOpensNothingNew(copied)
}

func openRing(t *testing.T, keyDir, database string) (*keyring.Ring, error) {
	db, err := sqlite.Open(t.Context(), database)
	require.OK(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return keyring.Open(t.Context(), keyDir, db)
}

// checkOpensNothingNew tries all keys that n's process could have had on the cluster's present data.
func (n *node) checkOpensNothingNew(data string) {
	t, ctx := n.t, n.t.Context()
	_, err := openRing(t, n.data, filepath.Join(data, "keepmq.db"))
	require.OK(t, matches("does not open the stored keys", err))

	own, err := filepath.Glob(filepath.Join(n.data, "cluster/0/state-*", replica.DatabaseFile))
	require.OK(t, errors.Join(err, expect(len(own) == 1, "the databases of %v: %v", n, own)))
	old, err := openRing(t, n.data, own[0])
	require.OK(t, err)
	current, err := openRing(t, data, filepath.Join(data, "keepmq.db"))
	require.OK(t, err)
	secret, err := current.Seal("test", []byte("text"))
	require.OK(t, err)
	_, err = old.Open("test", secret)
	require.OK(t, expect(err != nil, "the removed node's installation key opens a new secret"))

	for _, user := range n.users {
		for ring, want := range map[*keyring.Ring]string{current: "kept before,kept after", old: "kept before"} {
			dir := t.TempDir()
			require.OK(t, os.CopyFS(dir, os.DirFS(filepath.Join(data, "messages"))))
			messages, err := partition.OpenLocal(ctx, embedded.Options{Dir: dir, Log: slog.New(slog.DiscardHandler),
				Sealer: func(ctx context.Context, org auth.OrgID) (embedded.Sealer, error) { return ring.Sealer(ctx, org) }})
			require.OK(t, err)
			var opened []string
			for _, name := range []string{"before", "after"} {
				filter, err := topic.ParseFilter(name)
				require.OK(t, err)
				for m, err := range messages.Retained(ctx, auth.OrgID(user.org), filter) {
					if err == nil {
						opened = append(opened, string(m.Payload))
					}
				}
			}
			require.OK(t, errors.Join(messages.Close(), matches("^"+want+"$", strings.Join(opened, ","))))
		}
	}
}
