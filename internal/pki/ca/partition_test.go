package ca

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/base/testtool"
)

// OpenSSL writes the certificate and the lists, so the encoding is not our own.
func TestListScope(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	testtool.Need(t, "openssl")
	dir := t.TempDir()
	const config = "[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=1\ncrl_extensions=list\n" +
		"[cert]\nbasicConstraints=CA:TRUE\nkeyUsage=keyCertSign,cRLSign\ncrlDistributionPoints=point,URI:http://ca.example/other\n" +
		"[point]\nfullname=URI:ldap://ca.example/1,URI:http://ca.example/p1\n[list]\n"
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	openssl := func(args string) []byte {
		c := exec.Command("openssl", strings.Fields(args)...)
		c.Dir, c.Stderr = dir, t.Output()
		out, err := c.Output()
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	write("index", "")
	write("config", config)
	file := openssl("req -x509 -config config -extensions cert -newkey ed25519 -nodes -keyout key -subj /CN=test")
	write("cert", string(file))
	cert, err := ParseOutside(file)
	if err != nil {
		t.Fatal(err)
	}
	const idp, ours = "issuingDistributionPoint=critical,@idp\n[idp]\n", "fullname=URI:http://ca.example/p1\n"
	for _, c := range []struct{ extension, refusal string }{
		{idp + ours, ""},
		{idp + ours + "onlyuser=TRUE", ""},
		{idp + "onlyuser=TRUE", ""},
		{idp + "fullname=URI:HTTP://CA.example/p1", ""},
		{idp + "fullname=URI:ldap://ca.example/1", ""},
		{idp + "fullname=URI:http://ca.example/p2", "another distribution point"},
		{idp + "fullname=URI:http://ca.example/other", "another distribution point"},
		{"issuingDistributionPoint=fullname:URI:http://ca.example/p2", "another distribution point"},
		{idp + ours + "onlyCA=TRUE", "does not cover client"},
		{idp + ours + "onlyAA=TRUE", "does not cover client"},
		{idp + ours + "indirectCRL=TRUE", "indirect"},
		{idp + ours + "onlysomereasons=keyCompromise", "only some"},
		{"2.5.29.28=critical,DER:0500", "malformed"},
		{"2.5.29.27=critical,DER:020101", "delta"},
		{"1.2.3.4=critical,DER:0500", "1.2.3.4"},
	} {
		write("config", config+c.extension+"\n")
		_, err := ReadList(openssl("ca -gencrl -config config -cert cert -keyfile key"), cert, PointOf(cert), time.Now())
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%q: got %v, want %q", c.extension, err, c.refusal)
		}
	}
}
