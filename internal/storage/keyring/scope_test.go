package keyring

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestScopeOpensOnlyItsOwnData(t *testing.T) {
	r := newRing(t)
	whole, stranger := create(t, r, "abc123"), create(t, r, "xyz789")
	borrow := func(from *Sealer, scope Scope) *Sealer {
		key, _ := from.ScopeKey(scope)
		s, err := ScopedSealer("abc123", scope, key, func(sealed, additional []byte) ([]byte, error) { return from.OpenScoped(scope, sealed, additional) })
		require.OK(t, err)
		return s
	}
	broker, history := borrow(whole, Messages), borrow(whole, Readings)
	posing, _ := newSealer("abc123", broker.key)
	const message, reading, signingKey = "keepmq message 1\x00", "\x01\x06abc123x", "certificate key 1f"
	for name, c := range map[string]struct {
		seals, opens *Sealer
		additional   string
		want         bool
	}{
		"another broker":             {broker, borrow(whole, Messages), message, true},
		"an older message":           {whole, broker, message, true},
		"an older reading":           {whole, history, reading, true},
		"back on a single server":    {broker, whole, message, true},
		"a signing key":              {whole, broker, signingKey, false},
		"the scope key as data key":  {whole, posing, signingKey, false},
		"a forged signing key":       {broker, whole, signingKey, false},
		"another scope's older data": {whole, history, message, false},
		"another scope":              {history, broker, reading, false},
		"another organisation":       {broker, borrow(stranger, Messages), message, false},
	} {
		plain, err := c.opens.Open(nil, c.seals.Seal(nil, []byte("text"), []byte(c.additional)), []byte(c.additional))
		if (string(plain) == "text") != c.want {
			t.Errorf("%s: opened %q, %v", name, plain, err)
		}
	}
	whole.shred()
	if _, err := whole.ScopeKey(Messages); err == nil {
		t.Error("a deleted key is still lent")
	}
}
