package destination

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"maps"
	"net"
	"net/url"
	"strconv"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
)

// The layouts of rows.
const (
	Raw      = "raw"      // one row for each message
	Readings = "readings" // one row for each reading
)

// The guarantees of delivery that a route to Kafka can choose from.
const (
	ExactlyOnce = "exactly-once"
	AtLeastOnce = "at-least-once"
)

// The ways to name InfluxDB's fields.
const (
	TypedFields  = "typed"  // a channel's texts have a field of their own
	SharedFields = "shared" // a channel's field takes texts or numbers, whichever came first
)

// Options are the settings of a destination that are not secret. Each kind refuses those that it does not use.
type Options struct {
	Username string `json:"username,omitempty"` // for S3, the access key's id
	Table    string `json:"table,omitempty"`    // PostgreSQL's table, or InfluxDB's measurement
	Layout   string `json:"layout,omitempty"`   // Raw or Readings
	SASL     string `json:"sasl,omitempty"`     // Kafka: plain, scram-sha-256, scram-sha-512 or oauthbearer
	Region   string `json:"region,omitempty"`   // S3
	CA       string `json:"ca,omitempty"`       // PEM certificates to trust instead of Config.Roots

	Certificate string `json:"certificate,omitempty"` // Kafka: the client's chain in PEM, for Config.Key
	TokenURL    string `json:"token_url,omitempty"`   // Kafka: where oauthbearer gets its tokens
	Scope       string `json:"scope,omitempty"`       // of those tokens
	Extensions  string `json:"extensions,omitempty"`  // of oauthbearer, as NAME=VALUE,NAME=VALUE
	Delivery    string `json:"delivery,omitempty"`    // Kafka: ExactlyOnce (the default) or AtLeastOnce
	Fields      string `json:"fields,omitempty"`      // InfluxDB: TypedFields (the default) or SharedFields
	BatchSize   int    `json:"batch_size,omitempty"`  // HTTPS: the most messages in a request
}

// Specific returns, by their JSON names, the options that are set and that only some kinds have.
func (o Options) Specific() map[string]string {
	all := map[string]string{
		"table": o.Table, "layout": o.Layout, "sasl": o.SASL, "region": o.Region, "certificate": o.Certificate,
		"token_url": o.TokenURL, "scope": o.Scope, "extensions": o.Extensions, "delivery": o.Delivery, "fields": o.Fields,
	}
	if o.BatchSize != 0 {
		all["batch_size"] = strconv.Itoa(o.BatchSize)
	}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	return all
}

// A StateStore keeps a little JSON for a Source, across connections and restarts. It is not for secrets.
type StateStore interface {
	// Load returns what was last saved, or nil.
	Load(ctx context.Context) ([]byte, error)
	Save(ctx context.Context, state []byte) error
}

// A Column is one of a table whose columns the user has named.
type Column struct {
	Name     string `json:"name"`
	Type     string `json:"type"`
	Nullable bool   `json:"nullable"`
}

// Config says where a destination is and how to reach it.
type Config struct {
	// Route identifies the route among all that may share the destination, also those of other servers.
	// It never changes, and has only ASCII letters, digits, '-' and '_'.
	Route string
	// OrgPartition is the partition of the organisation whose messages are written.
	OrgPartition int

	URL     *url.URL // without a user or a password
	Options Options
	Secret  secret.String // the password, token or secret key
	Key     secret.String // the private key of Options.Certificate, in PEM

	// State is required by a Source.
	State StateStore

	// Columns, if there are any, take the place of PostgreSQL's layout. Each Message then has a Row.
	Columns []Column

	// Partitions, unless it is zero, causes a missing Kafka topic to be created with that many partitions.
	Partitions int32

	// Roots are trusted if Options.CA is empty. If nil, the system's are.
	Roots *x509.CertPool
	// Sockets are the paths of the Unix sockets that the operator allows.
	Sockets []string
	// Dial makes every TCP connection, and enforces the allowed addresses. It gets host names unresolved.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Writer names a position at the destination. Connections with the same name fence each other.
func (c Config) Writer() string {
	if c.OrgPartition == 0 {
		return c.Route
	}
	return c.Route + "-p" + strconv.Itoa(c.OrgPartition)
}

// TLS returns the settings for every connection. The caller sets ServerName, unless its library does.
func (c Config) TLS() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: c.Roots}
	if c.Options.CA == "" {
		return config, nil
	}
	config.RootCAs = x509.NewCertPool()
	if !config.RootCAs.AppendCertsFromPEM([]byte(c.Options.CA)) {
		return nil, errs.E(errs.Invalid, "the authority (ca) has no certificate; give one in PEM, which begins with -----BEGIN CERTIFICATE-----")
	}
	return config, nil
}
