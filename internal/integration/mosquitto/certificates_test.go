package mosquitto

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/keepmq/keepmq/internal/base/require"
)

func newCA(t *testing.T) string {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.OK(t, err)
	c := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "CA"}, IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, c, c, public, private)
	require.OK(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// signIns describes who gets in, and with what.
func signIns(i Import) string {
	var all []string
	for _, u := range i.Users {
		all = append(all, fmt.Sprintf("%s password=%v certificate=%v", u.Name, u.Hash != "", u.RequireCertificate))
	}
	for _, a := range i.Authorities {
		all = append(all, fmt.Sprintf("%s registers=%v", a.Identity, a.RegisterUsers))
	}
	return strings.Join(all, "; ")
}

func TestClientCertificates(t *testing.T) {
	disk := fstest.MapFS{}
	for name, text := range map[string]string{
		"ca": newCA(t), "path/not-rehashed.pem": newCA(t), "crl": "nonsense", "passwd": "ann:" + hash7,
		"acl": "user ann\ntopic a\nuser m1\ntopic b\npattern c/%u", "open-acl": "user ann\ntopic #", "typo": "user m1\ntopic denny x y\npattern #",
	} {
		disk[name] = &fstest.MapFile{Data: []byte(text)}
	}
	const gate = "listener 8883\ncafile ca\nrequire_certificate true\n"
	const named = gate + "use_identity_as_username true\n"
	for _, c := range []struct{ name, conf, want, said string }{
		{"the password file is not used", "password_file passwd\nacl_file acl\n" + named,
			"ann password=false certificate=true; m1 password=false certificate=true; common-name registers=true", ""},
		{"another listener uses it", "password_file passwd\nacl_file acl\n" + named + "listener 1883 localhost",
			"ann password=true certificate=false; m1 password=false certificate=true; common-name registers=true", ""},
		{"no ACL", named, "common-name registers=true", "each may use every topic"},
		{"the common name comes before the subject", named + "use_subject_as_username true", "common-name registers=true", ""},
		{"a name without a required certificate", "acl_file acl\nlistener 1\ncafile ca\nuse_identity_as_username true", "", "lets nobody in"},
		{"a cafile alone", "password_file passwd\nlistener 1\ncafile ca", "ann password=true certificate=false", ""},
		{"both", "password_file passwd\n" + gate, "ann password=true certificate=true; none registers=false", ""},
		{"both, or a password", "password_file passwd\n" + gate + "listener 2", "ann password=true certificate=false; none registers=false", ""},
		{"both, except locally", "password_file passwd\nlistener 2 127.0.0.1\n" + gate,
			"ann password=true certificate=true; none registers=false", "local listener"},
		{"nameless clients", gate, "none registers=false", "--identity common-name"},
		{"a user is left out", "acl_file typo\n" + named, "common-name registers=false", "no file lists"},
		{"an unreadable crlfile", named + "crlfile crl", "", "no revocation list"},
		{"a capath without hashes", "listener 1\ncapath path\nrequire_certificate true", "", "have 0"},
		{"other rights on another listener", "per_listener_settings true\nlistener 1\npassword_file passwd\nacl_file open-acl\n" + named + "acl_file acl",
			"ann password=true certificate=false; m1 password=false certificate=true; common-name registers=false", `the name "ann"`},
	} {
		disk["conf"] = &fstest.MapFile{Data: []byte(c.conf)}
		i, err := Load(disk, Paths{Config: "conf"})
		said := fmt.Sprint(i.Left, i.Warnings)
		if err != nil || signIns(i) != c.want || !strings.Contains(said, c.said) {
			t.Errorf("%s: %s, %v\n%s", c.name, signIns(i), err, said)
		}
	}
}

func TestNameWithSlashInPattern(t *testing.T) {
	for acl, own := range map[string]int{"pattern write a/%u": 1, "pattern write a/%u\npattern deny a/sensor/1": 0} {
		i, err := read(texts{Passwords: "sensor/1:" + hash7, ACL: acl})
		if err != nil || len(i.Users) != 1 || len(i.Users[0].Rules) != own || len(i.Left) != 1-own {
			t.Errorf("%q: %+v, %v", acl, i, err)
		}
	}
}
