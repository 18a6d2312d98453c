package opcua

import (
	"bytes"
	"crypto/rsa"
	"crypto/tls"
	"errors"
	"slices"
	"testing"

	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uapolicy"

	"github.com/keepmq/keepmq/internal/base/require"
)

func securityBetween(own, peer tls.Certificate) security {
	return security{
		policy: ua.SecurityPolicyURIBasic256Sha256, mode: ua.MessageSecurityModeSignAndEncrypt,
		own: own.Leaf, key: own.PrivateKey.(*rsa.PrivateKey), server: peer.Leaf,
	}
}

func TestOnlyThePinnedKeyOpensAChannel(t *testing.T) {
	s := securityBetween(agentIdentity(), plcIdentity())
	for name, sender := range map[string]tls.Certificate{"pinned": plcIdentity(), "other": longIdentity()} {
		c := &channel{security: s, asymmetric: protection{keys: require.Value(s.asymmetric(s.policy)), encrypt: true}}
		peer := protection{keys: require.Value(securityBetween(sender, agentIdentity()).asymmetric(s.policy)), encrypt: true}
		header := wire([]byte("OPNF"), 0, 1, s.policy, string(sender.Leaf.Raw), -1)
		_, _, err := c.verify(require.Value(peer.seal(header, wire(1, 1))))
		if errors.Is(err, errNotAuthentic) != (name == "other") {
			t.Errorf("the %s key gives %v", name, err)
		}
	}
}

func TestChangedAndRepeatedChunksAreRefused(t *testing.T) {
	s := securityBetween(agentIdentity(), plcIdentity())
	ours, theirs := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	for _, encrypt := range []bool{false, true} {
		keys := protection{keys: require.Value(uapolicy.Symmetric(s.policy, ours, theirs)), encrypt: encrypt}
		peer := protection{keys: require.Value(uapolicy.Symmetric(s.policy, theirs, ours)), encrypt: encrypt}
		c := &channel{security: s, token: token{7, keys}}
		chunk := require.Value(peer.seal(wire([]byte("MSGF"), 0, 1, 7), wire(5, 9, "value")))
		for i := range chunk {
			changed := slices.Clone(chunk)
			changed[i] ^= 1
			if _, _, err := c.verify(changed); err == nil {
				t.Errorf("a change of byte %d is accepted", i)
			}
			if _, _, err := c.verify(slices.Clone(chunk[:max(i, frameHeader)])); err == nil {
				t.Errorf("the first %d bytes are accepted", i)
			}
		}
		if requestID, part, err := c.verify(slices.Clone(chunk)); requestID != 9 || !bytes.Equal(part, wire("value")) {
			t.Errorf("the chunk gives %d, %q, %v", requestID, part, err)
		}
		if _, _, err := c.verify(chunk); err == nil {
			t.Error("a chunk is accepted twice")
		}
	}
}
