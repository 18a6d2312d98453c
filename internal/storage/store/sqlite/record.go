package sqlite

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"

	"github.com/fxamacker/cbor/v2"
)

// A step is one statement of a replicated transaction. The encoding is stored.
type step struct {
	_    struct{} `cbor:",toarray"`
	Text string   // encoded as "" if it repeats the step before
	Args []any
	Rows int64 // how many it changed on the leader
}

const uncounted = -1

var stepDecoder, _ = cbor.DecOptions{IntDec: cbor.IntDecConvertSignedOrFail, UTF8: cbor.UTF8DecodeInvalid}.DecMode()

func parseSteps(b []byte) (steps []step, err error) {
	for len(b) > 0 {
		var s step
		if b, err = stepDecoder.UnmarshalFirst(b, &s); err != nil {
			return nil, fmt.Errorf("read a replicated transaction: %w", err)
		}
		if s.Text == "" && len(steps) > 0 {
			s.Text = steps[len(steps)-1].Text
		}
		steps = append(steps, s)
	}
	return steps, nil
}

// A recording is a transaction that commits only after its steps are replicated.
// The methods note and failure accept nil.
type recording struct {
	driver.Tx
	conn    *conn
	propose Propose
	steps   []byte
	last    string
	failed  error
}

// BeginTx implements driver.ConnBeginTx.
func (c *conn) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	tx, err := c.connection.BeginTx(ctx, o)
	if propose, ok := ctx.Value(proposeKey{}).(Propose); ok && err == nil {
		c.recording = &recording{Tx: tx, conn: c, propose: propose}
		return c.recording, nil
	}
	return tx, err
}

// note records a statement that has run. result is nil for a query.
func (r *recording) note(text string, args []driver.NamedValue, result driver.Result, err error) {
	if r == nil || code(err) == codeConstraint { // SQLite has undone that statement alone
		return
	}
	// After other errors, SQLite may have ended the transaction. Later statements
	// would then commit on this node only.
	verb, _, _ := strings.Cut(strings.TrimSpace(text), " ")
	r.failed = err
	if err != nil || verb == "SELECT" {
		return
	}
	s := step{Args: make([]any, len(args)), Rows: uncounted}
	if result != nil && (verb == "INSERT" || verb == "UPDATE" || verb == "DELETE") {
		s.Rows, _ = result.RowsAffected()
	}
	if text != r.last {
		s.Text, r.last = text, text
	}
	for i, a := range args {
		switch s.Args[i] = a.Value; a.Value.(type) {
		case nil, int64, float64, bool, string, []byte:
		default:
			r.failed = fmt.Errorf("cannot replicate an argument of type %T", a.Value)
			return
		}
	}
	b, err := cbor.Marshal(s)
	r.steps, r.failed = append(r.steps, b...), err
}

func (r *recording) failure() error {
	if r == nil {
		return nil
	}
	return r.failed
}

func (r *recording) Commit() error {
	r.conn.recording = nil
	err := r.failed
	switch {
	case err != nil:
	case len(r.steps) == 0:
		return r.Tx.Commit()
	default:
		err = r.propose(r.steps, func(index uint64) error {
			if _, err := r.conn.ExecContext(context.Background(), setApplied, []driver.NamedValue{{Ordinal: 1, Value: int64(index)}}); err != nil {
				return err
			}
			return r.Tx.Commit()
		})
	}
	if err != nil {
		return errors.Join(err, r.Tx.Rollback())
	}
	return nil
}

func (r *recording) Rollback() error {
	r.conn.recording = nil
	return r.Tx.Rollback()
}
