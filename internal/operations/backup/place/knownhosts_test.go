package place

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/base/testtool"
)

// An sshServer is OpenSSH on loopback. It has the host keys "host" and "rsa", and for the
// first a certificate from "ca". Its SFTP sessions start in dir/home.
type sshServer struct {
	t         *testing.T
	dir, port string
}

func startSSH(t *testing.T) sshServer {
	sshd := testtool.Path(t, "sshd")
	s := sshServer{t: t, dir: t.TempDir()}
	for name, kind := range map[string]string{"host": "ed25519", "user": "ed25519", "ca": "ed25519", "other": "ed25519", "rsa": "rsa"} {
		require.OK(t, exec.Command("ssh-keygen", "-q", "-t", kind, "-N", "", "-f", s.path(name)).Run())
	}
	require.OK(t, exec.Command("ssh-keygen", "-q", "-s", s.path("ca"), "-h", "-I", "test", "-n", "127.0.0.1", s.path("host.pub")).Run())
	require.OK(t, os.MkdirAll(s.path("home/sub dir"), 0o700))
	_ = os.MkdirAll("/run/sshd", 0o755) // sshd needs it only as root
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(t, err)
	address := l.Addr().String()
	_, s.port, _ = net.SplitHostPort(address)
	require.OK(t, l.Close())
	config := fmt.Sprintf("ListenAddress %s\nHostKey %[2]s/host\nHostKey %[2]s/rsa\nHostCertificate %[2]s/host-cert.pub\nAuthorizedKeysFile %[2]s/user.pub\n"+
		"KexAlgorithms curve25519-sha256\nStrictModes no\nPidFile none\nSubsystem sftp internal-sftp\nForceCommand internal-sftp -d %[2]s/home\n", address, s.dir)
	require.OK(t, os.WriteFile(s.path("config"), []byte(config), 0o600))
	c := exec.CommandContext(t.Context(), sshd, "-D", "-e", "-f", s.path("config"))
	require.OK(t, c.Start())
	t.Cleanup(func() { _ = c.Wait() })
	for range 500 {
		if conn, err := net.Dial("tcp", address); err == nil {
			require.OK(t, conn.Close())
			return s
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Fatal("sshd does not listen")
	return s
}

func (s sshServer) path(name string) string { return filepath.Join(s.dir, name) }

func (s sshServer) read(name string) string {
	text, err := os.ReadFile(s.path(name))
	require.OK(s.t, err)
	return strings.TrimSpace(string(text))
}

func (s sshServer) open(known, path string) (Place, error) {
	a := Access{Address: "sftp://" + s.user() + "@127.0.0.1:" + s.port + path, SSHKey: s.read("user")}
	u, err := url.Parse(a.Address)
	require.OK(s.t, err)
	a.UseKnownHosts([]byte(known), u)
	return Open(s.t.Context(), a)
}

func (s sshServer) user() string {
	me, err := user.Current()
	require.OK(s.t, err)
	return me.Username
}

// Each file is given to OpenSSH's own client too, which must decide the same.
func TestKnownHostsAsOpenSSH(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	s := startSSH(t)
	here := "[127.0.0.1]:" + s.port
	fill := strings.NewReplacer("HERE", here, "HASHED", knownhosts.HashHostname(here), "HOST", s.read("host.pub"), "RSA", s.read("rsa.pub"),
		"OTHER", s.read("other.pub"), "SIGNER", s.read("ca.pub"))
	for known, refusal := range map[string]string{
		"HERE HOST":                  "",
		"HERE RSA":                   "",
		"HASHED HOST":                "",
		"  nas,HERE\tHOST a b c\r":   "",
		"[127.0.0.?]:* HOST":         "",
		"127.0.0.1 HOST":             "",
		"HERE OTHER\nHERE HOST":      "",
		"@cert-authority * SIGNER":   "",
		"@revoked nas HOST\n* HOST":  "",
		"@revoked * OTHER\n* HOST":   "",
		"HERE OTHER":                 "unknown key",
		"HERE OTHER\n127.0.0.1 HOST": "unknown key",
		"#HERE,HERE HOST":            "is unknown",
		"@other HERE HOST":           "is unknown",
		"[*,!HERE HOST":              "is unknown",
		"@cert-authority * HOST":     "unknown key",

		"old 1024 35 12345\nnas ssh-ed25519 !!\n|1|x HOST\n@revoked\nnas future-key AAAA\nHERE HOST": "",

		"HERE HOST\n@revoked * HOST":                  "revoked",
		"@revoked HASHED HOST\nHERE HOST\nHERE OTHER": "revoked",
		"@cert-authority * SIGNER\n@revoked * HOST":   "revoked",
		"@cert-authority * SIGNER\n@revoked * SIGNER": "revoked",
	} {
		text := fill.Replace(known) + "\n"
		p, err := s.open(text, "")
		if err == nil {
			require.OK(t, p.Close())
		}
		if (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
			t.Errorf("%q: %v, want %q", known, err, refusal)
		}
		require.OK(t, os.WriteFile(s.path("known"), []byte(text), 0o600))
		algorithms := "HostKeyAlgorithms=-*cert*" // as KeepMQ, which asks for a certificate only if it knows an authority
		if strings.Contains(known, "@cert-authority") {
			algorithms = "HostKeyAlgorithms=+ssh-ed25519"
		}
		out, err := exec.Command("ssh", "-F", "none", "-o", algorithms, "-p", s.port, "-i", s.path("user"),
			"-o", "IdentityAgent=none", "-o", "BatchMode=yes", "-o", "StrictHostKeyChecking=yes",
			"-o", "UpdateHostKeys=no", "-o", "GlobalKnownHostsFile=none", "-o", "UserKnownHostsFile="+s.path("known"),
			"-s", "127.0.0.1", "sftp").CombinedOutput()
		if (err == nil) != (refusal == "") {
			t.Errorf("%q: OpenSSH differs: %v %s", known, err, out)
		}
	}
}

func TestSFTPPaths(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	s := startSSH(t)
	known := "* " + s.read("host.pub")
	folders := map[string]string{"": "home", "/~": "home", "/~/": "home", "/~/sub%20dir": "home/sub dir", "/~//sub dir/": "home/sub dir", s.dir: "."}
	for path, dir := range folders {
		p, err := s.open(known, path)
		require.OK(t, err)
		for _, content := range []string{"text", ""} {
			require.OK(t, p.Put(t.Context(), "a/b", []byte(content)))
			if got := s.read(dir + "/a/b"); got != content {
				t.Errorf("%s: %q is stored as %q", path, content, got)
			}
		}
		require.OK(t, p.Delete(t.Context(), "a/b"))
		require.OK(t, p.Close())
	}
	if _, err := s.open(known, "/sub dir"); !strings.Contains(fmt.Sprint(err), "/~/") {
		t.Errorf("no advice: %v", err)
	}
}

func FuzzKnownHosts(f *testing.F) {
	const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n"
	f.Add("n?s,![x]:2 " + key + "|1|AA==|AA== " + key + "@cert-authority * " + key)
	f.Fuzz(func(t *testing.T, text string) {
		var a Access
		a.UseKnownHosts([]byte(text+"\n@revoked * "+key), &url.URL{Host: "nas:2"})
		if slices.Contains(a.HostKeys, key) || !slices.Contains(a.RevokedKeys, key) {
			t.Errorf("a revocation was lost: %+v", a.HostKeys)
		}
	})
}
