package presence

import (
	"cmp"
	"context"
	"database/sql"
	"errors"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// This file writes a client's row. A column that a statement sets is written to its indexes too, even if its
// value stays. So the row of a client that has come and gone is changed without the indexed columns.

// A storedRow holds the columns of a client's row that a write needs.
type storedRow struct {
	uid                     string // of the device that has the name now; empty for an application
	found                   bool   // there is a row, and it is not about a deleted device of that name
	online                  bool
	connected, disconnected int64
	cause, log              string
}

const (
	rowColumns = `c.client IS NOT NULL, COALESCE(c.connected, FALSE), COALESCE(c.connected_at, 0), COALESCE(c.disconnected_at, 0),
		COALESCE(c.cause, ''), COALESCE(c.log, '')`

	selectDeviceRow = `SELECT d.uid, ` + rowColumns + records.FromAllDevices + `
		LEFT JOIN client_state c ON c.org = d.org AND c.client = $2 AND c.uid = d.uid WHERE d.org = $1 AND d.type = $3 AND d.id = $4`
	selectApplicationRow = `SELECT '', ` + rowColumns + ` FROM (SELECT id` + records.FromOrg + `) o
		LEFT JOIN client_state c ON c.org = o.id AND c.client = $2`

	setRow = `UPDATE client_state SET connected_at = $3, disconnected_at = $4, cause = $5, reason = $6, protocol = $7, address = $8, log = $9`
	isRow  = ` WHERE org = $1 AND client = $2`
)

// readRow returns sql.ErrNoRows if the client's device or organisation is deleted.
func readRow(ctx context.Context, tx *store.Tx, k key, who auth.Principal) (r storedRow, err error) {
	q, args := selectApplicationRow, []any{k.org, k.client}
	if who.Kind != auth.Application {
		typ, id := who.TypeAndID()
		q, args = selectDeviceRow, append(args, typ, id)
	}
	err = tx.QueryRowContext(ctx, q, args...).Scan(&r.uid, &r.found, &r.online, &r.connected, &r.disconnected, &r.cause, &r.log)
	return r, err
}

// write stores the changes of one client. If the client was deleted meanwhile, it only ends the connection.
func write(ctx context.Context, tx *store.Tx, k key, n *news) error {
	old, err := readRow(ctx, tx, k, n.Who)
	if errors.Is(err, sql.ErrNoRows) {
		return writeGone(ctx, tx, k, n)
	}
	if err != nil {
		return errs.While("read state of client", err)
	}
	if n.Who.Kind != auth.Application {
		if err := writeOutages(ctx, tx, n, old); err != nil {
			return errs.While("write outage of device", err)
		}
	}
	log := packLog(append(readLog(n.log), readLog(old.log)...))
	args := []any{k.org, k.client, cmp.Or(n.connected, old.connected), cmp.Or(n.disconnected, old.disconnected),
		n.Cause, printable(n.Reason), n.Protocol, n.Address, log}
	switch {
	case !old.found || isPlain(old.log): // a row that only shrank would keep its page to itself
		err = replaceRow(ctx, tx, k, n, old, args)
	case old.online == n.Connected:
		err = store.Exec(ctx, tx, setRow+isRow, args...)
	default:
		err = store.Exec(ctx, tx, setRow+`, connected = $10`+isRow, append(args, n.Connected)...)
	}
	return errs.While("write state of client", err)
}

// replaceRow writes a whole row, unless it would exceed the limit of applications. args are those of setRow.
func replaceRow(ctx context.Context, tx *store.Tx, k key, n *news, old storedRow, args []any) error {
	var typ, id string
	switch {
	case n.Who.Kind != auth.Application:
		typ, id = n.Who.TypeAndID()
	case !old.found:
		applications, err := store.Value[int](ctx, tx, `SELECT COUNT(*) FROM client_state WHERE org = $1 AND kind = 3`, k.org)
		if err != nil || applications >= maxApps {
			return err
		}
	}
	if err := store.Exec(ctx, tx, `DELETE FROM client_state`+isRow, k.org, k.client); err != nil {
		return err
	}
	const insert = `INSERT INTO client_state (org, client, connected_at, disconnected_at, cause, reason, protocol, address, log,
		connected, kind, type, device, uid) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14)`
	return store.Exec(ctx, tx, insert, append(args, n.Connected, int64(n.Who.Kind), typ, id, old.uid)...)
}

// writeGone ends the connection of a deleted device, which would otherwise be counted for as long as the server runs.
func writeGone(ctx context.Context, tx *store.Tx, k key, n *news) error {
	const gone = `UPDATE client_state SET connected = FALSE, disconnected_at = $3 WHERE org = $1 AND client = $2 AND connected`
	_, err := tx.ExecContext(ctx, gone, k.org, k.client, max(n.connected, n.disconnected))
	return errs.While("write end of client", err)
}
