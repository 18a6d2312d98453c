package kafka

import (
	"crypto/tls"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// mechanisms returns how to sign in: in one way, or not at all. token is called at each sign-in with OAUTHBEARER.
func mechanisms(c destination.Config, token tokenFunc) ([]sasl.Mechanism, error) {
	o := c.Options
	if strings.EqualFold(o.SASL, "oauthbearer") {
		return oauthBearer(c, token)
	}
	if o.TokenURL != "" || o.Scope != "" || o.Extensions != "" {
		return nil, errs.E(errs.Invalid, "token_url, scope and extensions need sasl oauthbearer")
	}
	user, password := o.Username, c.Secret.Reveal()
	if user == "" && password == "" && o.SASL == "" {
		return nil, nil
	}
	if user == "" || password == "" {
		return nil, errs.E(errs.Invalid, "SASL needs both a username and a secret")
	}
	switch strings.ToLower(o.SASL) {
	case "", "plain":
		return []sasl.Mechanism{plain.Auth{User: user, Pass: password}.AsMechanism()}, nil
	case "scram-sha-256":
		return []sasl.Mechanism{scram.Auth{User: user, Pass: password}.AsSha256Mechanism()}, nil
	case "scram-sha-512":
		return []sasl.Mechanism{scram.Auth{User: user, Pass: password}.AsSha512Mechanism()}, nil
	}
	return nil, errs.E(errs.Invalid, "sasl must be plain, scram-sha-256, scram-sha-512 or oauthbearer")
}

// clientCertificate returns the route's certificate, which is empty if it has none.
func clientCertificate(c destination.Config) (*tls.Certificate, error) {
	chain, key := c.Options.Certificate, c.Key.Reveal()
	switch {
	case chain == "":
		return &tls.Certificate{}, nil
	case strings.Contains(chain, "PRIVATE KEY"):
		return nil, errs.E(errs.Invalid, "certificate is shown to others, so it must not hold a private key; give that as key")
	case key == "":
		return nil, errs.E(errs.Invalid, "certificate needs its private key; give the route that too (--client-key)")
	case strings.Contains(key, "ENCRYPTED"):
		return nil, errs.E(errs.Invalid, "key must not have a passphrase; remove it with: openssl pkey -in FILE")
	}
	pair, err := tls.X509KeyPair([]byte(chain), []byte(key))
	if err != nil {
		return nil, errs.E(errs.Invalid, "certificate and key must be a pair in PEM, with the client's certificate first: %s", c.Quote(err.Error()))
	}
	return &pair, nil
}
