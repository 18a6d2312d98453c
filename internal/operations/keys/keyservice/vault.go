package keyservice

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// transitData is the request and the answer of the transit engine's encrypt and decrypt.
type transitData struct {
	Key        []byte `json:"plaintext,omitempty"`
	Ciphertext string `json:"ciphertext,omitempty"`
}

func vaultAddress() string { return strings.TrimRight(os.Getenv("VAULT_ADDR"), "/") }

// vaultWrap refuses any Vault address other than the process's own. vaultUnwrap does not, so that a server still
// starts after its Vault has moved.
func vaultWrap(ctx context.Context, p keyring.Protection, key []byte) ([]byte, error) {
	if own := vaultAddress(); own != "" && own != strings.TrimRight(p.Address, "/") {
		return nil, errs.E(errs.Invalid, "the server sends its token only to its VAULT_ADDR; change that, or run keepmq key protect with --vault %s", own)
	}
	out, err := callVault(ctx, p.Mount+"/encrypt/"+p.Name, transitData{Key: key})
	return []byte(out.Ciphertext), err
}

func vaultUnwrap(ctx context.Context, p keyring.Protection, wrapped []byte) ([]byte, error) {
	out, err := callVault(ctx, p.Mount+"/decrypt/"+p.Name, transitData{Ciphertext: string(wrapped)})
	if err != nil {
		return nil, err
	}
	if len(out.Key) == 0 {
		return nil, errs.E(errs.Unavailable, "its answer has no plaintext; is VAULT_ADDR a Vault?")
	}
	// Without this, a token would expire unnoticed until the next start. Not every token can be renewed.
	_, _ = callVault(ctx, "auth/token/renew-self", transitData{})
	return out.Key, nil
}

func callVault(ctx context.Context, path string, in transitData) (out transitData, err error) {
	request, _ := json.Marshal(in) // plain data
	defer clear(request)
	err = askVault(ctx, http.MethodPost, path, request, &out)
	return out, err
}

// maxRedirects allows for a change of the active node during a request.
const maxRedirects = 3

// toActiveNode follows the 307 with which a standby node names the active one. The standby has the token
// already, and the active node's certificate is verified like its own.
func toActiveNode(path string) redirectPolicy {
	return func(next *http.Request, via []*http.Request) error {
		switch {
		case next.Response.StatusCode != http.StatusTemporaryRedirect || !strings.HasSuffix(next.URL.Path, "/v1/"+path):
			return http.ErrUseLastResponse
		case next.URL.Scheme != "https":
			return errors.New("a standby node names an active node without TLS; give Vault an api_addr with https://")
		case len(via) > maxRedirects:
			return errors.New("standby nodes keep redirecting; give each node of Vault its own api_addr, or set VAULT_ADDR to the active one")
		}
		return nil
	}
}

// askVault reads the data of Vault's answer into out.
func askVault(ctx context.Context, method, path string, request []byte, out any) error {
	if vaultAddress() == "" {
		return errs.E(errs.Invalid, "VAULT_ADDR is not set; set it and VAULT_TOKEN_FILE in the environment of the process that opens the data folder")
	}
	token, err := vaultToken()
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, method, vaultAddress()+"/v1/"+path, bytes.NewReader(request))
	if err != nil {
		return errs.E(errs.Invalid, "VAULT_ADDR must be a URL such as https://vault.example.com:8200")
	}
	req.Header.Set("X-Vault-Token", token)
	req.Header.Set("X-Vault-Request", "true") // Vault Proxy may require it
	if namespace := os.Getenv("VAULT_NAMESPACE"); namespace != "" {
		req.Header.Set("X-Vault-Namespace", namespace)
	}
	status, body, err := send(req, "VAULT_CACERT", toActiveNode(path))
	if err != nil {
		return err
	}
	defer clear(body)
	answer := struct {
		Data   any
		Errors []string
	}{Data: out}
	err = json.Unmarshal(body, &answer)
	if status == http.StatusOK && err == nil {
		return nil
	}
	reason := strings.Join(strings.Fields(strings.Join(answer.Errors, "; ")), " ")
	if status == http.StatusForbidden {
		return errs.E(errs.Unavailable, "Vault answers 403 %.300q; the token must be valid and may update %s, and the key must exist", reason, path)
	}
	return errs.E(errs.Unavailable, "Vault answers %d %.300q", status, reason)
}

// vaultToken reads the file each time, because Vault Agent and Kubernetes replace it.
func vaultToken() (string, error) {
	file := os.Getenv("VAULT_TOKEN_FILE")
	if file == "" {
		token := strings.TrimSpace(os.Getenv("VAULT_TOKEN"))
		if token == "" {
			return "", errs.E(errs.Invalid, "neither VAULT_TOKEN_FILE nor VAULT_TOKEN is set in the environment of the process that opens the data folder")
		}
		return token, nil
	}
	text, err := os.ReadFile(file) //nolint:gosec // the operator names it
	if err != nil {
		return "", errs.E(errs.Unavailable, "VAULT_TOKEN_FILE: %v", err)
	}
	words := strings.Fields(string(textfile.Text(text)))
	if len(words) != 1 {
		return "", errs.E(errs.Unavailable, "VAULT_TOKEN_FILE: %s must hold one token and nothing else", file)
	}
	return words[0], nil
}
