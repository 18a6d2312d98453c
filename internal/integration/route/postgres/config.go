// Package postgres delivers a route's messages to a table of PostgreSQL or TimescaleDB, exactly once.
//
// The route's position is a row of the table keepmq_routes, which is changed in the transaction that
// adds the messages. That row also names the only writer that may change it.
package postgres

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// Kind describes this destination.
var Kind = destination.Kind{
	Name:          "PostgreSQL",
	Schemes:       []string{"postgres", "postgresql"},
	Transactional: true,
	BatchMessages: 10_000,
	BatchBytes:    4 << 20,
	BatchWait:     50 * time.Millisecond,
	Shrinks:       true,
	Check:         check,
	NeedsReadings: func(o destination.Options) bool { return o.Layout == destination.Readings },
	Probe:         probe,
	New: func(c destination.Config) destination.Destination {
		return &writer{config: c, dialer: destination.NewDialer(c)}
	},
}

const (
	positionsTable = "keepmq_routes"
	maxName        = 63       // bytes; PostgreSQL cuts longer names without an error
	maxAnswer      = 32 << 20 // bytes of one message from the server; an error may quote a payload
)

var (
	syntax = destination.Syntax{
		Example:    "postgres://db.example.com:5432/plant",
		Parameters: []string{"sslmode", "channel_binding", "target_session_attrs", "host", "port"},
		Options:    []string{"table", "layout"},
	}
	tableName = regexp.MustCompile(`^([A-Za-z_][A-Za-z0-9_]{0,62}\.)?[A-Za-z_][A-Za-z0-9_]{0,62}$`)
)

func check(c destination.Config) error {
	hosts, err := Hosts(c.URL)
	if err != nil {
		return err
	}
	if err := syntax.CheckSettings(c); err != nil {
		return err
	}
	if err := checkParameters(c.URL.Query(), hosts); err != nil {
		return err
	}
	name := database(c)
	if name == "" || len(name) > maxName || strings.Contains(name, "/") || !safetext.IsLine(name, maxName) {
		return errs.E(errs.Invalid, "the URL must end in the name of a database, of at most %d bytes, as in %s", maxName, syntax.Example)
	}
	if c.Options.Username == "" {
		return errs.E(errs.Invalid, "PostgreSQL needs a username")
	}
	if c.Options.Table != "" && !tableName.MatchString(c.Options.Table) {
		return errs.E(errs.Invalid, "table must be NAME or SCHEMA.NAME, each of at most %d letters, digits and _, with no digit first", maxName)
	}
	if table, positions := tableNames(c.Options); table == positions {
		return errs.E(errs.Invalid, "the table %s holds the positions of routes; choose another", positionsTable)
	}
	return checkColumns(c.Columns)
}

func checkParameters(query url.Values, hosts []Host) error {
	hasSocket := slices.ContainsFunc(hosts, func(h Host) bool { return h.Socket() != "" })
	hasTCP := slices.ContainsFunc(hosts, func(h Host) bool { return h.Socket() == "" })
	// Hosted databases hand out URLs with sslmode=require. The certificate is verified all the same.
	if hasTCP && !slices.Contains([]string{"", "require", "verify-ca", "verify-full"}, query.Get("sslmode")) {
		return errs.E(errs.Invalid, "a route always uses TLS and verifies the certificate; leave sslmode out")
	}
	binding := query.Get("channel_binding")
	if len(query["channel_binding"]) > 1 || !slices.Contains([]string{"", "disable", "prefer", "require"}, binding) {
		return errs.E(errs.Invalid, "channel_binding must be one of require, prefer and disable")
	}
	if binding == "require" && hasSocket {
		return errs.E(errs.Invalid, "channel_binding=require needs TLS, which a Unix socket does not have; leave it out")
	}
	if !slices.Contains([]string{"", "any", "read-write", "primary"}, query.Get("target_session_attrs")) {
		return errs.E(errs.Invalid, "a route always looks for the host that takes writes; leave target_session_attrs out")
	}
	return nil
}

func database(c destination.Config) string {
	return strings.TrimPrefix(c.URL.Path, "/")
}

// tableNames returns the quoted names of the route's table and of the table of positions beside it.
func tableNames(o destination.Options) (table, positions string) {
	name := o.Table
	if name == "" {
		name = layoutOf(o).defaultTable
	}
	if schema, rest, found := strings.Cut(name, "."); found {
		return quote(schema) + "." + quote(rest), quote(schema) + "." + quote(positionsTable)
	}
	return quote(name), quote(positionsTable)
}

func quote(name string) string {
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// neutralSettings overrides all settings that pgx would read from this process's environment and home folder, and
// keeps it from opening the files that they name. Those belong to the operator, but a route belongs to a user.
const neutralSettings = `host=none port=5432 dbname=none user=none password=none passfile='' connect_timeout=0
	sslmode=disable sslrootcert='' sslcert='' sslkey='' sslpassword='' sslcertmode=disable sslnegotiation=postgres sslsni=1
	target_session_attrs=any min_protocol_version=3.0 max_protocol_version=3.0 channel_binding=prefer require_auth=''`

// neutralConfig returns a configuration without any of the operator's settings. pgx takes only one that it has parsed.
func neutralConfig() (_ *pgconn.Config, err error) {
	if os.Getenv("PGSERVICE") == "" {
		return pgconn.ParseConfig(neutralSettings)
	}
	// A service cannot be unset, only replaced by an empty one.
	file, err := os.CreateTemp("", "keepmq-service")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(file.Name())) }()
	if _, err := file.WriteString("[none]\n"); err != nil {
		return nil, err
	}
	path := strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(file.Name())
	return pgconn.ParseConfig(fmt.Sprintf("%s service=none servicefile='%s'", neutralSettings, path))
}
