// Package vaulttest runs a real Vault for tests, in memory and with TLS.
package vaulttest

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
)

// Key is the name of the transit key that a Vault starts with.
const Key = "keepmq"

// Policy is the Vault policy that the manual gives for a server's token.
const Policy = `path "transit/encrypt/keepmq" { capabilities = ["update"] }
path "transit/decrypt/keepmq" { capabilities = ["update"] }`

const rootToken = "root"

// An Object is the body of a request or an answer.
type Object = map[string]any

// A Vault runs until its test ends.
type Vault struct {
	URL, CAFile, TokenFile string

	t         *testing.T
	client    *http.Client
	unsealKey string
}

// Start starts a Vault at a free loopback address. TokenFile holds a token with Policy.
func Start(t *testing.T, address string) *Vault {
	t.Helper()
	program := testtool.Installed(t, "vault/bin/vault")
	dir := t.TempDir()
	v := &Vault{t: t, URL: "https://" + address, CAFile: filepath.Join(dir, "vault-ca.pem"), TokenFile: filepath.Join(dir, "token")}
	cmd := exec.CommandContext(t.Context(), program, "server", "-dev-tls", "-dev-tls-cert-dir="+dir, "-dev-listen-address="+address,
		"-dev-root-token-id="+rootToken, "-dev-no-store-token", "-log-level=error")
	cmd.Env, cmd.Stderr = []string{"HOME=" + dir, "TMPDIR=" + dir}, t.Output()
	out, err := cmd.StdoutPipe()
	require.OK(t, err)
	require.OK(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
	for lines := bufio.NewScanner(out); v.unsealKey == ""; {
		if !lines.Scan() {
			t.Fatal("Vault has not started")
		}
		_, v.unsealKey, _ = strings.Cut(lines.Text(), "Unseal Key: ")
	}

	ca, err := os.ReadFile(v.CAFile)
	require.OK(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	v.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}, DisableKeepAlives: true}}
	v.Post("sys/mounts/transit", Object{"type": "transit"})
	v.Post("transit/keys/"+Key, nil)
	v.NewToken(Policy)
	return v
}

// Env returns the environment of a server that uses v.
func (v *Vault) Env() []string {
	return []string{"VAULT_ADDR=" + v.URL, "VAULT_CACERT=" + v.CAFile, "VAULT_TOKEN_FILE=" + v.TokenFile}
}

// NewToken puts a new periodic token with that policy into TokenFile, and returns it.
func (v *Vault) NewToken(policy string) string {
	v.t.Helper()
	v.Post("sys/policies/acl/server", Object{"policy": policy})
	auth, _ := v.Post("auth/token/create", Object{"policies": []string{"server"}, "period": "1h"})["auth"].(Object)
	token, _ := auth["client_token"].(string)
	require.OK(v.t, os.WriteFile(v.TokenFile, []byte(token+"\n"), 0o600))
	return token
}

// Seal makes the Vault refuse every request until Unseal.
func (v *Vault) Seal() { v.Post("sys/seal", nil) }

// Unseal undoes Seal.
func (v *Vault) Unseal() { v.Post("sys/unseal", Object{"key": v.unsealKey}) }

// Post makes a request with the root token. It must succeed.
func (v *Vault) Post(path string, in Object) (out Object) {
	v.t.Helper()
	body, err := json.Marshal(in)
	require.OK(v.t, err)
	req, err := http.NewRequestWithContext(v.t.Context(), http.MethodPost, v.URL+"/v1/"+path, bytes.NewReader(body))
	require.OK(v.t, err)
	req.Header.Set("X-Vault-Token", rootToken)
	res, err := v.client.Do(req)
	require.OK(v.t, err)
	defer res.Body.Close()
	body, err = io.ReadAll(res.Body)
	require.OK(v.t, err)
	if res.StatusCode >= http.StatusMultipleChoices {
		v.t.Fatalf("Vault: %s: %s: %s", path, res.Status, body)
	}
	_ = json.Unmarshal(body, &out) // many answers are empty
	return out
}
