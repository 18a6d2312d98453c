package console_test

import (
	"html"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/base/testtool"
)

// An organisation brings its authority, with the command that the page shows.
func TestBringAuthority(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	testtool.Need(t, "openssl")
	f := start(t)
	org, path := string(f.first.Org.ID), "/certificates/authorities"
	at := path + "?org=" + org
	change := func(do, id string, more ...string) answer {
		t.Helper()
		v := url.Values{"org": {org}, "do": {do}, "id": {id}}
		for i := 0; i < len(more); i += 2 {
			v.Set(more[i], more[i+1])
		}
		return f.post(t, path, v)
	}
	f.do(t, "GET", at).is(t, http.StatusUnauthorized)
	f.signIn(t)
	checkPage(t, at, f.do(t, "GET", at).is(t, 200).says(t, "Add an authority").says(t, "Issuing").body)

	dir := t.TempDir()
	run := func(line string) string {
		t.Helper()
		cmd := exec.Command("sh", "-ec", line)
		cmd.Dir = dir
		out, err := cmd.Output()
		must(t, err)
		return string(out)
	}
	run(`openssl req -x509 -newkey rsa:2048 -nodes -keyout authority.key -out authority.pem -days 30 -subj "/CN=<b>Plant" \
		-addext "basicConstraints=critical,CA:TRUE" -addext "keyUsage=critical,keyCertSign,cRLSign"`)
	pem, err := os.ReadFile(filepath.Join(dir, "authority.pem"))
	must(t, err)
	a := change("add", "", "certificate", "no certificate").is(t, http.StatusUnprocessableEntity).says(t, `role="alert"`).says(t, "no certificate</textarea>")
	checkPage(t, at, a.body)
	change("add", "", "certificate", string(pem)).is(t, http.StatusSeeOther)
	a = f.do(t, "GET", at).is(t, 200).says(t, ">unverified<").says(t, `CN=\&lt;b\&gt;Plant`)
	checkPage(t, at, a.body)
	id := regexp.MustCompile(`name="do" value="prove"><input type="hidden" name="id" value="([^"]+)"`).FindStringSubmatch(a.body)
	line := regexp.MustCompile(`(?s)<code>(openssl .*?)</code>`).FindStringSubmatch(a.body)
	if id == nil || line == nil {
		t.Fatalf("the page does not tell how to prove it: %s", a.body)
	}
	change("prove", id[1], "proof", string(pem)).is(t, http.StatusUnprocessableEntity)
	change("prove", id[1], "proof", run(html.UnescapeString(line[1]))).is(t, http.StatusSeeOther)
	f.do(t, "GET", at).is(t, 200).says(t, ">trusted<")
	change("set", id[1], "identity", "dns", "types", "sensor", "most", "many").is(t, http.StatusUnprocessableEntity).says(t, "whole number")
	change("set", id[1], "identity", "dns", "most", "0", "crl", "no list").is(t, http.StatusUnprocessableEntity)
	change("set", id[1], "identity", "dns", "types", "sensor", "most", "5").is(t, http.StatusSeeOther)
	f.do(t, "GET", at).is(t, 200).says(t, "<dd>dns</dd>").says(t, "0 of at most 5")
	change("off", id[1]).is(t, http.StatusSeeOther)
	f.do(t, "GET", at).is(t, 200).says(t, ">disabled<")
	change("on", id[1]).is(t, http.StatusSeeOther)
	change("delete", id[1]).is(t, http.StatusSeeOther)
	f.do(t, "GET", at).is(t, 200).says(t, "No authority of your own yet")
	change("delete", id[1]).is(t, http.StatusUnprocessableEntity)
	change("anything", "").is(t, http.StatusNotFound)
}
