package place

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/keepmq/keepmq/internal/errs"
)

type remote struct {
	conn   net.Conn
	client *sftp.Client
	root   string
	stop   func() bool
}

func sshAddress(u *url.URL) string { return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "22")) }

// KnownKeys returns the keys that a known_hosts file has for the server of an SFTP address.
func KnownKeys(file string, u *url.URL) (keys []string, err error) {
	check, err := knownhosts.New(file)
	if err != nil {
		return nil, err
	}
	// The package has no lookup, but it answers a wrong key with the right ones.
	wrong, _ := ssh.NewPublicKey(make(ed25519.PublicKey, ed25519.PublicKeySize))
	if mismatch := new(knownhosts.KeyError); errors.As(check(sshAddress(u), &net.TCPAddr{}, wrong), &mismatch) {
		for _, k := range mismatch.Want {
			keys = append(keys, string(ssh.MarshalAuthorizedKey(k.Key)))
		}
	}
	return keys, nil
}

func sshConfig(a Access, user string) (*ssh.ClientConfig, error) {
	signer, err := ssh.ParsePrivateKey([]byte(a.SSHKey))
	if err != nil {
		return nil, errs.E(errs.Invalid, "SFTP needs a private key without a passphrase; give --ssh-key")
	}
	c := &ssh.ClientConfig{User: user, Auth: []ssh.AuthMethod{ssh.PublicKeys(signer)}}
	var trusted []ssh.PublicKey
	for _, line := range a.HostKeys {
		if k, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line)); err == nil {
			trusted, c.HostKeyAlgorithms = append(trusted, k), append(c.HostKeyAlgorithms, strings.Replace(k.Type(), ssh.KeyAlgoRSA, ssh.KeyAlgoRSASHA256, 1))
		}
	}
	if trusted == nil {
		return nil, errs.E(errs.Invalid, "the SFTP server's key is unknown; connect once with ssh, or give --known-hosts")
	}
	c.HostKeyCallback = func(_ string, _ net.Addr, shown ssh.PublicKey) error {
		if !slices.ContainsFunc(trusted, func(k ssh.PublicKey) bool { return bytes.Equal(k.Marshal(), shown.Marshal()) }) {
			return fmt.Errorf("the server shows the unknown key %s", ssh.FingerprintSHA256(shown))
		}
		return nil
	}
	return c, nil
}

func openSFTP(ctx context.Context, a Access, u *url.URL) (_ Place, err error) {
	config, err := sshConfig(a, u.User.Username())
	if err != nil {
		return nil, err
	}
	conn, err := (&net.Dialer{Timeout: dialTime}).DialContext(ctx, "tcp", sshAddress(u))
	if err != nil {
		return nil, err
	}
	r := &remote{conn: conn, root: cmp.Or(strings.TrimPrefix(u.Path, "/~/"), "."), stop: context.AfterFunc(ctx, func() { _ = conn.Close() })}
	defer r.within(dialTime)()
	c, channels, requests, err := ssh.NewClientConn(conn, sshAddress(u), config)
	if err == nil {
		r.client, err = sftp.NewClient(ssh.NewClient(c, channels, requests), sftp.UseConcurrentWrites(true))
	}
	if err == nil {
		if _, err = r.client.Stat(r.root); err != nil {
			err = fmt.Errorf("folder %s: %w; create it first", r.root, err)
		}
	}
	if err != nil {
		_ = r.Close()
		return nil, err
	}
	return r, nil
}

// within closes the connection unless done is called in time.
func (r *remote) within(d time.Duration) (done func() bool) {
	return time.AfterFunc(d, func() { _ = r.conn.Close() }).Stop
}

func (r *remote) Put(_ context.Context, name string, data []byte) error {
	defer r.within(callTime)()
	name, tmp := path.Join(r.root, name), path.Join(r.root, partial)
	if err := r.client.MkdirAll(path.Dir(name)); err != nil {
		return err
	}
	f, err := r.client.Create(tmp)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if _, can := r.client.HasExtension("fsync@openssh.com"); can && err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		_ = r.client.Remove(tmp)
		return fmt.Errorf("write %s (is the disk full?): %w", name, err)
	}
	if _, can := r.client.HasExtension("posix-rename@openssh.com"); can {
		return r.client.PosixRename(tmp, name)
	}
	_ = r.client.Remove(name) // a plain rename does not replace
	return r.client.Rename(tmp, name)
}

func (r *remote) Get(_ context.Context, name string) ([]byte, error) {
	defer r.within(callTime)()
	f, err := r.client.Open(path.Join(r.root, name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readObject(bufio.NewReaderSize(f, 1<<20)) // large reads go out in parallel
}

func (r *remote) List(ctx context.Context, dir string) (names []string, err error) {
	defer r.within(callTime)()
	all, err := r.client.ReadDirContext(ctx, path.Join(r.root, dir))
	for _, f := range all {
		names = append(names, f.Name())
	}
	return names, unlessMissing(err)
}

func (r *remote) Delete(_ context.Context, name string) error {
	defer r.within(callTime)()
	return unlessMissing(r.client.Remove(path.Join(r.root, name)))
}

func (r *remote) Close() error {
	r.stop()
	return r.conn.Close()
}
