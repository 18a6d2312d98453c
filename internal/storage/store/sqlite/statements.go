package sqlite

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
)

// maxReady is how many statements a connection keeps ready.
const maxReady = 64

// A connector makes connections that keep statements ready: to read the text of one
// costs more than to run it.
type connector struct{ driver.Connector }

// Connect implements driver.Connector.
func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	full, ok := inner.(connection)
	if !ok {
		return nil, errors.Join(fmt.Errorf("the driver's connection is a %T", inner), inner.Close())
	}
	return &conn{connection: full, ready: map[string]*statement{}}, nil
}

// connection is what database/sql looks for in a connection.
type connection interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.Pinger
	driver.SessionResetter
	driver.Validator
}

// A conn belongs to one user at a time, as database/sql promises.
type conn struct {
	connection
	ready     map[string]*statement // by their text
	recording *recording            // the open transaction, if it is replicated
}

type statement struct {
	driver.Stmt
	exec  driver.StmtExecContext
	query driver.StmtQueryContext
	busy  bool // somebody reads its rows
}

// statement returns the statement for a text, or nil if it is to be run without: it
// changes the schema, or is being read.
func (c *conn) statement(ctx context.Context, text string) (*statement, error) {
	if s := c.ready[text]; s != nil {
		if s.busy {
			return nil, nil
		}
		return s, nil
	}
	switch verb, _, _ := strings.Cut(text, " "); verb {
	case "SELECT", "INSERT", "UPDATE", "DELETE":
	default:
		return nil, nil
	}
	made, err := c.PrepareContext(ctx, text)
	if err != nil {
		return nil, err
	}
	s := &statement{Stmt: made}
	var ok [2]bool
	s.exec, ok[0] = made.(driver.StmtExecContext)
	s.query, ok[1] = made.(driver.StmtQueryContext)
	if !ok[0] || !ok[1] {
		return nil, errors.Join(fmt.Errorf("the driver's statement is a %T", made), made.Close())
	}
	for old, x := range c.ready {
		if len(c.ready) < maxReady {
			break
		}
		if x.busy {
			continue
		}
		delete(c.ready, old)
		if err := x.Close(); err != nil {
			return nil, errors.Join(err, made.Close())
		}
	}
	c.ready[text] = s
	return s, nil
}

// ExecContext implements driver.ExecerContext.
func (c *conn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (result driver.Result, err error) {
	if err := c.recording.failure(); err != nil {
		return nil, err
	}
	defer func() { c.recording.note(text, args, result, err) }()
	s, err := c.statement(ctx, text)
	if err != nil {
		return nil, err
	}
	if s == nil {
		return c.connection.ExecContext(ctx, text, args)
	}
	return s.exec.ExecContext(ctx, args)
}

// QueryContext implements driver.QueryerContext.
func (c *conn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (_ driver.Rows, err error) {
	if err := c.recording.failure(); err != nil {
		return nil, err
	}
	defer func() { c.recording.note(text, args, nil, err) }()
	s, err := c.statement(ctx, text)
	if err != nil {
		return nil, err
	}
	if s == nil {
		return c.connection.QueryContext(ctx, text, args)
	}
	r, err := s.query.QueryContext(ctx, args)
	if err != nil {
		return nil, err
	}
	s.busy = true
	return &rows{r, s}, nil
}

// Close implements driver.Conn. SQLite keeps the file open as long as there are
// statements.
func (c *conn) Close() error {
	var err error
	for text, s := range c.ready {
		err = errors.Join(err, s.Close())
		delete(c.ready, text)
	}
	return errors.Join(err, c.connection.Close())
}

// rows are what a statement returns, which is ready again when they are closed.
type rows struct {
	driver.Rows
	of *statement
}

func (r *rows) Close() error {
	err := r.Rows.Close()
	r.of.busy = false
	return err
}
