package tokens

import (
	"crypto/hmac"
	"crypto/sha256"
	"testing"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// keyed is a macer with a fixed key.
type keyed string

func (k keyed) MAC(purpose string, parts ...[]byte) []byte {
	m := hmac.New(sha256.New, []byte(string(k)+purpose))
	for _, p := range parts {
		m.Write([]byte{byte(len(p))})
		m.Write(p)
	}
	return m.Sum(nil)
}

func TestCheckToken(t *testing.T) {
	owner := auth.Principal{Org: "abc123", Kind: auth.Device, ID: "t:d"}
	other := auth.Principal{Org: "abc124", Kind: auth.Device, ID: "t:d"}
	token := NewToken()
	stored := HashToken(keyed("k"), owner, token)
	if !CheckToken(keyed("k"), owner, stored, token) {
		t.Fatal("the token is refused")
	}
	if string(stored) == string(HashToken(keyed("k"), owner, token)) {
		t.Error("two hashes of a token are the same: no salt")
	}
	flipped := append([]byte(nil), stored...)
	flipped[len(flipped)-1] ^= 1
	format := append([]byte(nil), stored...)
	format[0] = hashFormat1
	for name, ok := range map[string]bool{
		"wrong token":  CheckToken(keyed("k"), owner, stored, NewToken()),
		"empty token":  CheckToken(keyed("k"), owner, stored, secret.New("")),
		"no token":     CheckToken(keyed("k"), owner, stored, secret.String{}),
		"wrong owner":  CheckToken(keyed("k"), other, stored, token),
		"wrong key":    CheckToken(keyed("l"), owner, stored, token),
		"nothing":      CheckToken(keyed("k"), owner, nil, token),
		"truncated":    CheckToken(keyed("k"), owner, stored[:len(stored)-1], token),
		"one bit":      CheckToken(keyed("k"), owner, flipped, token),
		"other format": CheckToken(keyed("k"), owner, format, token),
	} {
		if ok {
			t.Errorf("%s: accepted", name)
		}
	}
}

func FuzzCheckToken(f *testing.F) {
	owner := auth.Principal{Org: "abc123", Kind: auth.Device, ID: "t:d"}
	token := secret.New("token")
	f.Add([]byte{}, "token")
	f.Add(make([]byte, StoredLength), "")
	f.Add(HashToken(keyed("k"), owner, token), "token2")
	f.Fuzz(func(t *testing.T, stored []byte, s string) {
		if CheckToken(keyed("other key"), owner, stored, secret.New(s)) {
			t.Fatal("accepted without the key")
		}
	})
}
