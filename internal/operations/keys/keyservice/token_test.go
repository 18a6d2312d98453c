//go:build pkcs11 && cgo

package keyservice

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/pki/ca/token"
	"github.com/keepmq/keepmq/internal/pki/ca/token/tokentest"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

func TestToken(t *testing.T) {
	hsm := tokentest.New(t)
	hsm.AddAESKey(t, "keepmq")
	held, err := token.New(token.Config{Module: tokentest.Module, Label: tokentest.Label, PIN: secret.New(tokentest.PIN)})
	require.OK(t, err)
	defer held.Close()
	defer func(before Services) { services = before }(services)
	services.Token = func() (*token.Token, error) { return held, nil }

	f := newFolder(t)
	f.checkContract(keyring.Protection{Kind: keyring.PKCS11, Name: "keepmq"})
	hsm.TakeAway(t)
	f.waits("token")
	hsm.PutBack(t)
	require.OK(t, f.start())
}
