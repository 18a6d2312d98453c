package postgres

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// searchTime is shared among the hosts of a list, so that one that hangs leaves time for the others.
const searchTime = 24 * time.Second

// connect returns a connection to the first host that takes writes. Its error has the reason of each host.
func (w *writer) connect(ctx context.Context) (*pgconn.PgConn, error) {
	hosts, err := Hosts(w.config.URL)
	if err != nil {
		return nil, err
	}
	if len(hosts) == 1 {
		return w.connectTo(ctx, hosts[0], nil)
	}
	var reasons []string
	var cause error
	for _, host := range hosts {
		limited, cancel := context.WithTimeout(ctx, searchTime/time.Duration(len(hosts)))
		conn, err := w.connectTo(limited, host, checkWritable)
		cancel()
		if err == nil {
			return conn, nil
		}
		if sqlState(err) == tooManyConnections {
			cause = destination.ErrNoConnections
		}
		reasons = append(reasons, host.String()+": "+errs.Message(w.explain(err)))
	}
	return nil, errs.Wrap(errs.Unavailable, cause, "no host takes writes: "+strings.Join(reasons, "; "))
}

// checkWritable is like pgx's check, which panics at an answer without a row.
func checkWritable(ctx context.Context, conn *pgconn.PgConn) error {
	result := conn.ExecParams(ctx, "SHOW transaction_read_only", nil, nil, nil, nil).Read()
	if result.Err != nil {
		return result.Err
	}
	if len(result.Rows) != 1 || len(result.Rows[0]) != 1 {
		return errUnexpectedAnswer
	}
	if string(result.Rows[0][0]) != "off" {
		return errs.E(errs.Unavailable, "it is read-only")
	}
	return nil
}

func (w *writer) connectTo(ctx context.Context, host Host, validate pgconn.ValidateConnectFunc) (*pgconn.PgConn, error) {
	config, err := neutralConfig()
	if err != nil {
		return nil, errs.Wrap(errs.Unavailable, err, "the server cannot prepare a connection to PostgreSQL; its log says why")
	}
	c := w.config
	config.Host, config.Port = host.Name, host.Port
	config.Database = database(c)
	config.User = c.Options.Username
	config.Password = c.Secret.Reveal()
	config.ChannelBinding = cmp.Or(c.URL.Query().Get("channel_binding"), "prefer")
	config.RuntimeParams = map[string]string{"application_name": "keepmq", "client_encoding": "UTF8"}
	config.MaxProtocolMessageBodyLen = maxAnswer
	config.ValidateConnect = validate
	config.DialFunc = w.dialer.Dial
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	if host.Socket() != "" {
		return connectToSocket(ctx, config)
	}
	config.TLSConfig, err = c.TLS()
	if err != nil {
		return nil, err
	}
	config.TLSConfig.ServerName = host.Name
	return pgconn.ConnectConfig(ctx, config)
}

// connectToSocket requires that the server asks for the password. With peer or trust authentication, the routes of
// every organisation would have the rights of this process, which may include KeepMQ's own database.
func connectToSocket(ctx context.Context, config *pgconn.Config) (*pgconn.PgConn, error) {
	config.RequireAuth = "scram-sha-256,md5,password"
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil && strings.Contains(err.Error(), "require_auth") {
		return nil, errs.E(errs.Unavailable, "PostgreSQL must ask for a password on its socket; give the user scram-sha-256 in pg_hba.conf")
	}
	return conn, err
}
