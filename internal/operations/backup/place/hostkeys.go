package place

import (
	"bytes"
	"fmt"
	"net"
	"slices"

	"golang.org/x/crypto/ssh"
)

// A keySet is some public keys.
type keySet []ssh.PublicKey

// parseKeys skips lines that are not a bare key, such as a line that starts with a marker.
func parseKeys(lines []string) keySet {
	var all keySet
	for _, line := range lines {
		key, _, options, _, err := ssh.ParseAuthorizedKey([]byte(line))
		if err == nil && len(options) == 0 {
			all = append(all, plainKey(key))
		}
	}
	return all
}

func (s keySet) has(key ssh.PublicKey) bool {
	return slices.ContainsFunc(s, func(k ssh.PublicKey) bool { return bytes.Equal(k.Marshal(), key.Marshal()) })
}

// plainKey returns the key in a certificate, or else key itself.
func plainKey(key ssh.PublicKey) ssh.PublicKey {
	if cert, ok := key.(*ssh.Certificate); ok {
		return cert.Key
	}
	return key
}

// A hostTrust decides whether an SSH server is the right one.
type hostTrust struct{ keys, authorities, revoked keySet }

// algorithms returns the host key algorithms to ask for, so that a server with several
// keys shows one that is known.
func (t hostTrust) algorithms() []string {
	var all []string
	if len(t.authorities) > 0 {
		all = []string{ssh.CertAlgoED25519v01, ssh.CertAlgoECDSA256v01, ssh.CertAlgoECDSA384v01, ssh.CertAlgoECDSA521v01,
			ssh.CertAlgoRSASHA512v01, ssh.CertAlgoRSASHA256v01}
	}
	for _, key := range t.keys {
		if key.Type() == ssh.KeyAlgoRSA {
			all = append(all, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256)
		} else {
			all = append(all, key.Type())
		}
	}
	return all
}

// check is an ssh.HostKeyCallback.
func (t hostTrust) check(address string, remote net.Addr, shown ssh.PublicKey) error {
	key := plainKey(shown)
	cert, certified := shown.(*ssh.Certificate)
	switch {
	case t.revoked.has(key):
		return fmt.Errorf("the server shows the revoked key %s", ssh.FingerprintSHA256(key))
	case certified && t.revoked.has(cert.SignatureKey):
		return fmt.Errorf("the server's certificate is signed by the revoked key %s", ssh.FingerprintSHA256(cert.SignatureKey))
	case t.keys.has(key):
		return nil
	case certified && t.authorities.has(cert.SignatureKey):
		checker := ssh.CertChecker{IsHostAuthority: func(ssh.PublicKey, string) bool { return true }}
		return checker.CheckHostKey(address, remote, shown)
	}
	return fmt.Errorf("the server shows the unknown key %s", ssh.FingerprintSHA256(key))
}
