package credentials

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// IssuerOptions are the settings of an issuer that may be left empty.
type IssuerOptions struct {
	Disabled bool

	JWKSURL  string // where its keys are fetched
	Discover bool   // fetch them from where its OpenID configuration says
	CA       string // PEM: the authorities to trust there instead of the server's

	// Unregistered makes each subject a client of its own, with Rules as its rights. It is
	// then never the user or device of that name.
	Unregistered  bool
	ClientIDClaim string // a claim that must equal the client identifier

	// PublishClaims and SubscribeClaims list topic filters, to which a client is limited.
	PublishClaims   []string
	SubscribeClaims []string
	Rules           []records.Rule // the most that a token allows
}

// Limits on an issuer's options.
const (
	maxClaimPath   = 100
	maxTopicClaims = 8
	maxKeysURL     = 1000
	maxCA          = 32 << 10
)

const optionColumns = `disabled, jwks_url, discover, ca, unregistered, client_id_claim, publish_claims, subscribe_claims, rules`

// Fetches reports whether the issuer's keys come from its provider.
func (o *IssuerOptions) Fetches() bool { return o.JWKSURL != "" || o.Discover }

// columns returns the targets for scanning optionColumns.
func (o *IssuerOptions) columns() []any {
	return []any{&o.Disabled, &o.JWKSURL, &o.Discover, &o.CA, &o.Unregistered, &o.ClientIDClaim,
		jsonColumn{&o.PublishClaims}, jsonColumn{&o.SubscribeClaims}, jsonColumn{&o.Rules}}
}

// A jsonColumn scans JSON text into a value.
type jsonColumn struct{ into any }

func (c jsonColumn) Scan(value any) error {
	text, ok := value.(string)
	if !ok {
		return fmt.Errorf("the column holds a %T, not text", value)
	}
	return json.Unmarshal([]byte(text), c.into)
}

// checkOptions checks i's options and puts its CA into the usual form.
func (i *Issuer) checkOptions() error {
	var bad iam.Mistakes
	switch {
	case i.JWKSURL != "" && i.Discover:
		bad.Add(errs.E(errs.Invalid, "give either jwks_url or discover, not both"))
	case i.JWKSURL != "":
		bad.Add(checkKeysURL("jwks_url", i.JWKSURL))
	case i.Discover:
		bad.Add(checkKeysURL("with discover, issuer", i.Issuer))
	}
	if i.CA != "" {
		i.CA = string(textfile.PEM([]byte(i.CA)))
		_, err := i.roots()
		bad.Add(err)
	}
	bad.Add(iam.CheckIdentifier("client_id_claim", i.ClientIDClaim, maxClaimPath))
	bad.Add(checkTopicClaims("publish_claims", i.PublishClaims))
	bad.Add(checkTopicClaims("subscribe_claims", i.SubscribeClaims))
	_, err := records.ParseRules(i.Rules)
	bad.Add(err)
	if i.Unregistered && len(i.Rules) == 0 {
		bad.Add(errs.E(errs.Invalid, `unregistered clients need rules, such as "allow write sensors/%%u/#"`))
	}
	return bad.Err()
}

func checkKeysURL(field, address string) error {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || u.User != nil {
		return errs.E(errs.Invalid, "%s must be a URL like https://host/path, without a user or password", field)
	}
	return iam.CheckIdentifier(field, address, maxKeysURL)
}

func checkTopicClaims(field string, paths []string) error {
	if len(paths) > maxTopicClaims {
		return errs.E(errs.Invalid, "%s must name at most %d claims, names %d", field, maxTopicClaims, len(paths))
	}
	var bad iam.Mistakes
	for _, path := range paths {
		if path == "" {
			bad.Add(errs.E(errs.Invalid, "%s must not contain an empty name", field))
		}
		bad.Add(iam.CheckIdentifier(field, path, maxClaimPath))
	}
	return bad.Err()
}

// roots returns the authorities in CA, or nil if it is empty.
func (o *IssuerOptions) roots() (*x509.CertPool, error) {
	if o.CA == "" {
		return nil, nil
	}
	if strings.Contains(o.CA, "PRIVATE KEY") {
		return nil, errs.E(errs.Invalid, "ca contains a private key; give only certificates")
	}
	pool := x509.NewCertPool()
	if len(o.CA) > maxCA || iam.CheckText("ca", strings.Join(strings.Fields(o.CA), " "), maxCA) != nil || !pool.AppendCertsFromPEM([]byte(o.CA)) {
		return nil, errs.E(errs.Invalid, "ca must be certificates in PEM, of at most %d bytes", maxCA)
	}
	return pool, nil
}

// useOwnTopics turns on the organisation's own topics, as a part of e, if the options speak of them.
func (o *IssuerOptions) useOwnTopics(ctx context.Context, tx *store.Tx, e *iam.Effect) error {
	if o.Unregistered || len(o.Rules)+len(o.PublishClaims)+len(o.SubscribeClaims) > 0 {
		return records.UseOwnTopics(ctx, tx, e)
	}
	return nil
}

// describe adds the options that are set to the details of an audit record.
func (o *IssuerOptions) describe(detail map[string]any) {
	for name, on := range map[string]bool{"disabled": o.Disabled, "discover": o.Discover, "unregistered": o.Unregistered} {
		if on {
			detail[name] = true
		}
	}
	texts := map[string]string{"jwks_url": o.JWKSURL, "client_id_claim": o.ClientIDClaim,
		"publish_claims": strings.Join(o.PublishClaims, " "), "subscribe_claims": strings.Join(o.SubscribeClaims, " ")}
	if o.CA != "" {
		sum := sha256.Sum256([]byte(o.CA))
		texts["ca_sha256"] = hex.EncodeToString(sum[:])
	}
	for name, text := range texts {
		if text != "" {
			detail[name] = text
		}
	}
	if len(o.Rules) > 0 {
		detail["rules"] = records.DescribeRules(o.Rules)
	}
}

// writeOptions stores the options of an issuer whose row exists.
func writeOptions(ctx context.Context, tx *store.Tx, i *Issuer) error {
	args := []any{i.Org, i.Name, i.Disabled, i.JWKSURL, i.Discover, i.CA, i.Unregistered, i.ClientIDClaim}
	for _, list := range []any{i.PublishClaims, i.SubscribeClaims, i.Rules} {
		text, err := json.Marshal(list)
		if err != nil {
			return fmt.Errorf("encode issuer: %w", err)
		}
		args = append(args, string(text))
	}
	const q = `UPDATE issuer SET disabled = $3, jwks_url = $4, discover = $5, ca = $6, unregistered = $7, client_id_claim = $8,
		publish_claims = $9, subscribe_claims = $10, rules = $11 WHERE org = $1 AND name = $2`
	_, err := tx.ExecContext(ctx, q, args...)
	return errs.While("update issuer", err)
}
