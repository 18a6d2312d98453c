//go:build pkcs11 && cgo

package node

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/pki/ca/token/tokentest"
	"github.com/keepmq/keepmq/internal/server/config"
)

// TestTokenNode starts a whole node whose signing keys are in a token, and starts
// it again without the token: all it cannot do is sign.
func TestTokenNode(t *testing.T) {
	hsm, dir := tokentest.New(t), t.TempDir()
	c := config.Default()
	c.Data = filepath.Join(dir, "data")
	c.MQTT.Listen, c.HTTPS.Listen = "127.0.0.1:0", "127.0.0.1:0"
	c.CA = config.CA{Keys: config.PKCS11, PKCS11: config.Token{Module: tokentest.Module, Token: tokentest.Label, PINFile: filepath.Join(dir, "pin")}}
	if err := os.WriteFile(c.CA.PKCS11.PINFile, []byte(tokentest.PIN+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := CheckKeys(t.Context(), c); err != nil {
		t.Fatalf("check: %v", err)
	}
	var log bytes.Buffer
	start := func() error {
		n, err := Open(t.Context(), c, "test", slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			return err
		}
		return n.Close()
	}
	if err := start(); err != nil {
		t.Fatalf("first start: %v", err)
	}
	hsm.TakeAway(t)
	if err := CheckKeys(t.Context(), c); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("check without the token: %v", err)
	}
	if err := start(); err != nil {
		t.Errorf("start without the token: %v", err)
	}
	if !strings.Contains(log.String(), "cannot find the PKCS#11 token") {
		t.Errorf("nobody is told that the token is away:\n%s", log.String())
	}
	// A new installation cannot begin without it, and says why.
	c.Data = filepath.Join(dir, "another")
	if err := start(); errs.CodeOf(err) != errs.Unavailable || !strings.Contains(errs.Message(err), "cannot find the PKCS#11 token") {
		t.Errorf("first start without the token: %v", err)
	}
	hsm.PutBack(t)
	if err := start(); err != nil {
		t.Errorf("first start, once the token is back: %v", err)
	}
}
