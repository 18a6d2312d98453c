package cluster

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
)

func refused(t *testing.T, err error, want string) {
	t.Helper()
	if !strings.Contains(errs.Message(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestOnlyInvitedNodesGetIn(t *testing.T) {
	c := found(t)
	client := c.client
	ctx := t.Context()
	address, code, err := client.Invite(ctx)
	require.OK(t, err)
	join := func(dir, code string, n Newcomer) error {
		var got []byte
		err := Join(ctx, dir, address, secret.New(code), n, func(b []byte) error { got = b; return nil })
		if (err == nil) != bytes.Equal(got, []byte("master key")) {
			t.Errorf("%v, and the secret is %q", err, got)
		}
		return err
	}
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(t, err)
	defer silent.Close()
	dir, good, n := t.TempDir(), code.Reveal(), Newcomer{Address: silent.Addr().String(), Store: "sqlite"}
	refused(t, join(dir, good[1:], n), "80 letters")
	refused(t, join(dir, good[:70]+"aaaaaaaaaa", n), "wrong, used or")
	refused(t, join(dir, "aaaaaaaaaa"+good[10:], n), "did not make this code")
	refused(t, join(dir, good, Newcomer{Address: n.Address, Store: "postgres"}), "store.driver")
	refused(t, join(dir, good, Newcomer{Address: address, Store: "sqlite"}), "has this address")
	self, err := readKey(dir)
	require.OK(t, err)
	everyService := func(want string) {
		for _, service := range []string{serviceRaft, serviceSnapshot, serviceNode, serviceAdmin, serviceRelay, "echo"} {
			_, err := dial(ctx, self, client.node, hello{Service: service})
			refused(t, err, want)
		}
	}
	everyService("not a member")

	require.OK(t, join(dir, " "+strings.ToUpper(good)+"\r\n", n))
	require.OK(t, join(dir, good, n)) // as after a lost answer
	refused(t, join(t.TempDir(), good, n), "wrong, used or")

	refused(t, client.Remove(ctx, "1"), "no majority")
	refused(t, client.Remove(ctx, "9"), "there is no node")
	require.OK(t, client.Remove(ctx, n.Address))
	everyService("was removed")

	_, code, err = client.Invite(ctx)
	require.OK(t, errors.Join(err, c.leader(Control).edit(func(r *roster) error { r.Invites[0].Expires = time.Now(); return nil })))
	refused(t, join(t.TempDir(), code.Reveal(), n), "over an hour old")
}

func TestLinkEndsWithItsLeader(t *testing.T) {
	c := found(t)
	for range 2 {
		nc, err := c.Dial(t.Context(), 1, "echo")
		require.OK(t, err)
		if got, err := exchange[int](nc, 7); err != nil || got != 7 {
			t.Fatalf("got %d, %v", got, err)
		}
		c.replicas[1].Load().HandOver(0)
		_, _ = io.Copy(io.Discard, nc)
	}
}

func FuzzDecoders(f *testing.F) {
	var b bytes.Buffer
	require.OK(f, writeValue(&b, hello{Protocol: protocol, Service: serviceJoin}))
	f.Add(b.Bytes())
	f.Add((&roster{Groups: 1, Members: []member{{ID: 1, Key: make([]byte, 32)}}}).encode())
	f.Add(bytes.Repeat([]byte("a"), 80))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = readValue[hello](bytes.NewReader(b))
		_, _ = readValue[application](bytes.NewReader(b))
		_, _ = readValue[seedRequest](bytes.NewReader(b))
		_, _ = readValue[seedState](bytes.NewReader(b))
		if _, token, err := parseCode(string(b)); err == nil && len(token) != tokenSize {
			t.Errorf("a token of %d bytes", len(token))
		}
		if r, err := parseRoster(b); err == nil && (r.Groups < 1 || r.Groups > MaxGroups) {
			t.Errorf("%d groups", r.Groups)
		}
	})
}
