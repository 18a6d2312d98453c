package keyservice

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
)

const maxAnswer = 64 << 10

// A redirectPolicy is the CheckRedirect of an http.Client.
type redirectPolicy func(next *http.Request, via []*http.Request) error

func noRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// send makes one request over HTTPS. caVariable is the environment variable that may name a file
// with the authorities to trust, in place of the system's.
//
// A redirect would forward the credential and the key, so it is followed only if the redirectPolicy agrees.
func send(req *http.Request, caVariable string, follow redirectPolicy) (status int, body []byte, err error) {
	if req.URL.Scheme != "https" {
		return 0, nil, errs.E(errs.Invalid, "its address must start with https://")
	}
	roots, err := readRoots(caVariable)
	if err != nil {
		return 0, nil, err
	}
	client := &http.Client{
		Transport: &http.Transport{
			Proxy:             http.ProxyFromEnvironment,
			TLSClientConfig:   &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
			DisableKeepAlives: true,
		},
		CheckRedirect: follow,
	}
	res, err := client.Do(req) //nolint:gosec // the operator's environment names the host
	if err != nil {
		return 0, nil, errs.E(errs.Unavailable, "it cannot be reached: %v", err)
	}
	defer res.Body.Close()
	body, err = io.ReadAll(io.LimitReader(res.Body, maxAnswer))
	if err != nil {
		return 0, nil, errs.E(errs.Unavailable, "its answer was cut short: %v", err)
	}
	return res.StatusCode, body, nil
}

func readRoots(variable string) (*x509.CertPool, error) {
	file := os.Getenv(variable)
	if file == "" {
		return nil, nil
	}
	text, err := os.ReadFile(file) //nolint:gosec // the operator names it
	if err != nil {
		return nil, errs.E(errs.Unavailable, "%s: %v", variable, err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(textfile.Text(text)) {
		return nil, errs.E(errs.Unavailable, "%s: %s holds no certificate in PEM", variable, file)
	}
	return roots, nil
}
