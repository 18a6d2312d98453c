package cli_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// approve FILE yes|no ARG… runs keepmq login --browser ARG… and answers it in the
// console, in which the link in FILE signs in. It fails as the command does.
func approve(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: approve FILE yes|no ARG…")
	}
	program, err := exec.LookPath("keepmq")
	ts.Check(err)
	cmd := exec.Command(program, append([]string{"login", "--browser"}, args[2:]...)...)
	for _, k := range []string{"PATH", "HOME", "KEEPMQ_CONFIG_DIR", "KEEPMQ_SERVER"} {
		cmd.Env = append(cmd.Env, k+"="+ts.Getenv(k))
	}
	stderr, err := cmd.StderrPipe()
	ts.Check(err)
	ts.Check(cmd.Start())
	defer func() { _ = cmd.Process.Kill() }()
	page := ""
	lines := bufio.NewScanner(stderr)
	for page == "" && lines.Scan() {
		_, page, _ = strings.Cut(lines.Text(), "Open ")
	}
	at, err := url.Parse(page)
	ts.Check(err)
	browser := consoleClient(ts)
	post := func(path string, form url.Values) {
		req, err := http.NewRequest("POST", path, strings.NewReader(form.Encode()))
		ts.Check(err)
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.Header.Set("Sec-Fetch-Site", "same-origin")
		res, err := browser.Do(req)
		ts.Check(err)
		res.Body.Close()
		if res.StatusCode >= 400 {
			ts.Fatalf("%s: %s", path, res.Status)
		}
	}
	post(strings.TrimSpace(ts.ReadFile(args[0])), nil)
	post(at.Scheme+"://"+at.Host+at.Path, url.Values{"code": {at.Query().Get("code")}, "answer": {args[1]}})
	for lines.Scan() {
		ts.Logf("%s", lines.Text())
	}
	if err := cmd.Wait(); (err != nil) != neg {
		ts.Fatalf("keepmq login ended: %v", err)
	}
}

func consoleClient(ts *testscript.TestScript) *http.Client {
	ca, err := os.ReadFile(ts.Getenv("CA"))
	ts.Check(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	jar, err := cookiejar.New(nil)
	ts.Check(err)
	return &http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}
