package watson

import (
	"encoding/base64"
	"encoding/json"
	"net"
	"net/url"
	"strings"

	"github.com/keepmq/keepmq/internal/integration/forwarding"
)

// kafkaCredentials are those of a service of the type eventstreams, besides its password.
type kafkaCredentials struct {
	Brokers []string `json:"kafka_brokers_sasl"`
	User    *string  `json:"user"`
	CA      *string  `json:"certificate"` // the platform has none, since its Kafka had a public CA
}

func (x kafkaCredentials) apply(c *forwarding.Credentials) {
	if len(x.Brokers) > 0 {
		u := url.URL{Scheme: "kafka", Host: x.Brokers[0], RawQuery: url.Values{"broker": x.Brokers[1:]}.Encode()}
		c.URL = u.String()
	}
	set(&c.Username, x.User)
	if x.CA != nil {
		c.CA = pemOf(*x.CA)
	}
}

// postgresCredentials are those of a service of the type postgres.
type postgresCredentials struct {
	Connection struct {
		Postgres *struct {
			Authentication struct {
				Username string `json:"username"`
				Password string `json:"password"`
			} `json:"authentication"`
			Certificate struct {
				Base64 string `json:"certificate_base64"`
			} `json:"certificate"`
			Database string `json:"database"`
			Hosts    []struct {
				Name string      `json:"hostname"`
				Port json.Number `json:"port"`
			} `json:"hosts"`
		} `json:"postgres"`
	} `json:"connection"`
}

func (x postgresCredentials) apply(c *forwarding.Credentials) {
	p := x.Connection.Postgres
	if p == nil {
		return
	}
	u := url.URL{Scheme: "postgres", Path: "/" + p.Database}
	if len(p.Hosts) > 0 {
		u.Host = strings.TrimSuffix(net.JoinHostPort(p.Hosts[0].Name, p.Hosts[0].Port.String()), ":")
	}
	*c = forwarding.Credentials{URL: u.String(), Username: p.Authentication.Username, Password: p.Authentication.Password, CA: pemOf(p.Certificate.Base64)}
}

// pemOf accepts certificates in PEM, or in base64-encoded PEM.
func pemOf(text string) string {
	if decoded, err := base64.StdEncoding.DecodeString(text); err == nil {
		return string(decoded)
	}
	return text
}

// connectorSchema is the configuration of a connector to PostgreSQL.
type connectorSchema struct {
	Schema string `json:"schemaName"`
}

func schemaOf(c *forwarding.Connector) *connectorSchema {
	if c.Kind != forwarding.Postgres || c.Schema == "" {
		return nil
	}
	return &connectorSchema{c.Schema}
}

type column struct {
	Name     string `json:"name"`
	Type     string `json:"type"`
	Nullable flag   `json:"nullable"`
}

// A flag is true or false, which programs for the platform also write as 1 or 0.
type flag bool

// UnmarshalJSON implements json.Unmarshaler.
func (f *flag) UnmarshalJSON(text []byte) error {
	if string(text) == "0" || string(text) == "1" {
		*f = string(text) == "1"
		return nil
	}
	return json.Unmarshal(text, (*bool)(f))
}

func columnsOf(stored []forwarding.Column) (all []column) {
	for _, c := range stored {
		all = append(all, column{c.Name, c.Type, flag(c.Nullable)})
	}
	return all
}

func storedColumns(given []column) (all []forwarding.Column) {
	for _, c := range given {
		all = append(all, forwarding.Column{Name: strings.ToLower(c.Name), Type: c.Type, Nullable: bool(c.Nullable)})
	}
	return all
}

// columnMappings is the configuration of a forwarding rule to PostgreSQL.
type columnMappings struct {
	Columns map[string]string `json:"columnMappings"`
}

func mappingsOf(r forwarding.Rule) *columnMappings {
	if len(r.Columns) == 0 {
		return nil
	}
	return &columnMappings{r.Columns}
}
