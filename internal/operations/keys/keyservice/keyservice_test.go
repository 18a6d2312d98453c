package keyservice

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/pki/ca/token"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// TestMain removes the developer's own services from the environment.
func TestMain(m *testing.M) {
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "VAULT_") || name == "KEEPMQ_KMS_ROLE" || name == "CREDENTIALS_DIRECTORY" {
			_ = os.Unsetenv(name)
		}
	}
	os.Exit(dbtest.Main(m))
}

func expectError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want %q", err, want)
	}
}

// A folder is a data folder with the master key of its running server.
type folder struct {
	*keyring.Master
	t   *testing.T
	dir string
}

var services = Services{Token: func() (*token.Token, error) { return nil, nil }}

func newFolder(t *testing.T) folder {
	dir := t.TempDir()
	f := folder{Master: keyring.NewMaster(dir, services), t: t, dir: dir}
	_, err := keyring.OpenWith(t.Context(), f.Master, dbtest.Open(t, dir))
	require.OK(t, err)
	return f
}

func (f folder) file() []byte {
	text, err := os.ReadFile(filepath.Join(f.dir, keyring.MasterName))
	require.OK(f.t, err)
	return text
}

// protect also checks that a failure leaves the file alone.
func (f folder) protect(p keyring.Protection) error {
	f.t.Helper()
	before := f.file()
	u, _, err := f.NewUpdate(&p)
	require.OK(f.t, err)
	err = f.Apply(f.t.Context(), u)
	if err != nil && !bytes.Equal(f.file(), before) {
		f.t.Errorf("the file was changed in spite of: %v", err)
	}
	return err
}

// start loads the master key as another process would.
func (f folder) start() error { return keyring.NewMaster(f.dir, services).Load(f.t.Context()) }

// waits checks that a start fails for a reason that is worth waiting for.
func (f folder) waits(reason string) {
	f.t.Helper()
	err := f.start()
	expectError(f.t, err, reason)
	if !keyring.IsLocked(err) {
		f.t.Errorf("a server would not wait for: %v", err)
	}
}

// exits checks that a start fails for good.
func (f folder) exits(reason string) {
	f.t.Helper()
	err := f.start()
	expectError(f.t, err, reason)
	if keyring.IsLocked(err) {
		f.t.Errorf("a server would wait for: %v", err)
	}
}

// checkContract is what every key service must do.
func (f folder) checkContract(p keyring.Protection) {
	t := f.t
	t.Helper()
	sealed, err := f.Seal("test", []byte("text"))
	require.OK(t, err)
	require.OK(t, f.protect(p))

	var plain struct {
		Keyset struct {
			Key []struct{ KeyData struct{ Value string } }
		}
	}
	exported, err := f.Export()
	require.OK(t, err)
	require.OK(t, json.Unmarshal(exported, &plain))
	for _, key := range plain.Keyset.Key {
		if bytes.Contains(f.file(), []byte(key.KeyData.Value)) {
			t.Error("the file has a key in the clear")
		}
	}
	expectError(t, keyring.NewMaster(f.dir, nil).Load(t.Context()), "cannot unlock")

	shared, err := f.Share()
	require.OK(t, err)
	joined := t.TempDir()
	require.OK(t, keyring.NewMaster(joined, services).Install(t.Context(), shared))
	for _, dir := range []string{f.dir, joined} {
		m := keyring.NewMaster(dir, services)
		require.OK(t, m.Load(t.Context()))
		if text, err := m.Open("test", sealed); string(text) != "text" || m.Protection().Kind != p.Kind {
			t.Errorf("after a start: %q, %v, protected by %v", text, err, m.Protection())
		}
	}
}

// serveTLS starts a server on loopback, and returns it with the file of its certificate.
func serveTLS(t *testing.T, h http.HandlerFunc) (url, caFile string) {
	s := httptest.NewTLSServer(h)
	t.Cleanup(s.Close)
	caFile = filepath.Join(t.TempDir(), "ca.pem")
	require.OK(t, os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600))
	return s.URL, caFile
}

func TestSystemdCredential(t *testing.T) {
	f, dir := newFolder(t), t.TempDir()
	p := keyring.Protection{Kind: keyring.Systemd, Name: "keepmq-key"}
	write := func(text string) { require.OK(t, os.WriteFile(filepath.Join(dir, p.Name), []byte(text), 0o600)) }
	expectError(t, f.protect(p), "CREDENTIALS_DIRECTORY is not set")
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	expectError(t, f.protect(p), "LoadCredentialEncrypted=keepmq-key")
	write("password")
	expectError(t, f.protect(p), "at least 32")
	write(rand.Text() + rand.Text())
	f.checkContract(p)

	path, good := filepath.Join(f.dir, keyring.MasterName), f.file()
	changed := bytes.Replace(good, []byte(`"sealed_keyset":"`), []byte(`"sealed_keyset":"AAAA`), 1)
	require.OK(t, os.WriteFile(path, changed, 0o600))
	f.exits("damaged")
	require.OK(t, os.WriteFile(path, good, 0o600))

	write(rand.Text() + rand.Text())
	f.exits("not the credential that locked")
	require.OK(t, f.protect(keyring.Protection{Kind: keyring.File})) // the running server still has the key
	require.OK(t, f.start())
}

func TestTokenMustBeConfigured(t *testing.T) {
	expectError(t, newFolder(t).protect(keyring.Protection{Kind: keyring.PKCS11, Name: "keepmq"}), "ca.pkcs11.module")
}
