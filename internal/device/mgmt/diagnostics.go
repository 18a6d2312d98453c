package mgmt

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// What is kept of the diagnostics of one device. The oldest goes first.
const (
	MaxLog        = 500 << 10 // bytes
	maxEntries    = 1000
	maxMessage    = 4096
	maxErrorCodes = 100
	KeepLog       = 7 * 24 * time.Hour
)

// The severities of log entries.
const (
	Information = 0
	Warning     = 1
	Failure     = 2
)

// A LogEntry is one thing that a device, or somebody for it, has noted.
type LogEntry struct {
	ID       string
	Message  string
	Severity int
	Data     []byte
	Logged   time.Time // zero when it is added: now

	plain bool // Data was sent as it is
}

// SetData takes data as Watson's clients send it: it should be in base64, and is kept as it is if not.
func (e *LogEntry) SetData(text string) {
	data, err := base64.StdEncoding.DecodeString(text)
	e.plain = err != nil || base64.StdEncoding.EncodeToString(data) != text
	if e.plain {
		data = []byte(text)
	}
	e.Data = data
}

// DataText returns the text that SetData was given, and other data in base64.
func (e LogEntry) DataText() string {
	if e.plain {
		return string(e.Data)
	}
	return base64.StdEncoding.EncodeToString(e.Data)
}

// An ErrorCode is one that a device, or somebody for it, has noted. What it means is
// theirs.
type ErrorCode struct {
	Code   int64
	Logged time.Time // zero when it is added: now
}

func (e LogEntry) check() error {
	switch {
	case e.Message == "" || len(e.Message) > maxMessage || !utf8.ValidString(e.Message) || strings.Contains(e.Message, "\x00"):
		return errs.E(errs.Invalid, "message must have 1 to %d bytes of UTF-8 without NUL, has %d", maxMessage, len(e.Message))
	case e.Severity < Information || e.Severity > Failure:
		return errs.E(errs.Invalid, "severity must be %d, %d or %d, is %d", Information, Warning, Failure, e.Severity)
	case len(e.Message)+len(e.Data) > MaxLog:
		return errs.E(errs.Invalid, "a log entry may have %d bytes, has %d", MaxLog, len(e.Message)+len(e.Data))
	}
	return nil
}

const logColumns = `org, type, device, id, message, severity, data, sealed_data, logged_at, plain`

func (e *LogEntry) scan(row store.Scanner) error {
	var d Name
	var data string
	key := []any{&d.Org, &d.Type, &d.ID, &e.ID}
	err := row.Scan(&d.Org, &d.Type, &d.ID, &e.ID, sealed.DeviceLogMessage.Into(&e.Message, key...), &e.Severity,
		&e.Data, sealed.DeviceLogData.Into(&data, key...), store.UnixTime(&e.Logged), &e.plain)
	if err != nil || data == "" { // it has none, or SealOldLogData has not come to it yet
		return err
	}
	e.Data, err = base64.StdEncoding.DecodeString(data)
	return err
}

// sealedData returns what to store in the column sealed_data for a log entry of d.
func sealedData(d Name, e LogEntry) any {
	return sealed.DeviceLogData.Arg(base64.StdEncoding.EncodeToString(e.Data), d.Org, d.Type, d.ID, e.ID)
}

// SealOldLogData moves the data of log entries from before stored format 20 into the sealed column. ctx must be store.ForAll.
func SealOldLogData(ctx context.Context, db store.DB) error {
	type entry struct {
		device Name
		LogEntry
	}
	fields := func(e *entry) []any { return []any{&e.device.Org, &e.device.Type, &e.device.ID, &e.ID, &e.Data} }
	const atOnce = 100
	const next = `SELECT org, type, device, id, data FROM device_log
		WHERE (org, type, device, id) > ($1, $2, $3, $4) AND length(data) > 0 ORDER BY org, type, device, id LIMIT $5`
	const update = `UPDATE device_log SET data = $5, sealed_data = $6 WHERE org = $1 AND type = $2 AND device = $3 AND id = $4`
	var last entry
	for {
		some, err := store.Collect(ctx, db, fields, next, last.device.Org, last.device.Type, last.device.ID, last.ID, atOnce)
		if err != nil || len(some) == 0 {
			return errs.While("read log entries", err)
		}
		err = db.Update(ctx, func(tx *store.Tx) error {
			for _, e := range some {
				d := e.device
				if err := sealed.Exec(ctx, tx, update, d.Org, d.Type, d.ID, e.ID, []byte{}, sealedData(d, e.LogEntry)); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("seal log entries: %w", err)
		}
		last = some[len(some)-1]
	}
}

// Log returns what was noted about a device in the last seven days, the latest first.
func (s *Service) Log(ctx context.Context, a iam.Actor, d Name) (all []LogEntry, err error) {
	err = s.viewSince(ctx, a, d, func(ctx context.Context, tx *store.Tx, since int64) (err error) {
		const q = `SELECT ` + logColumns + ` FROM device_log WHERE org = $1 AND type = $2 AND device = $3 AND received_at > $4 ORDER BY id DESC`
		all, err = sealed.List(ctx, tx, (*LogEntry).scan, q, d.Org, d.Type, d.ID, max(s.Now().Add(-KeepLog).UnixMicro(), since-1))
		return errs.While("list log", err)
	})
	return all, err
}

func noEntry(id string) error {
	return errs.E(errs.NotFound, "log entry %q not found", safetext.Bytes(id, maxQuoted))
}

// LogEntry returns one entry of a device's log.
func (s *Service) LogEntry(ctx context.Context, a iam.Actor, d Name, id string) (e LogEntry, err error) {
	err = s.viewSince(ctx, a, d, func(ctx context.Context, tx *store.Tx, since int64) error {
		const q = `SELECT ` + logColumns + ` FROM device_log WHERE org = $1 AND type = $2 AND device = $3 AND id = $4 AND received_at > $5`
		err := e.scan(sealed.QueryRow(ctx, tx, q, d.Org, d.Type, d.ID, id, max(s.Now().Add(-KeepLog).UnixMicro(), since-1)))
		return store.NoRow(err, noEntry(id))
	})
	return e, err
}

// AddLog adds an entry to a device's log, and returns it as it is kept.
func (s *Service) AddLog(ctx context.Context, a iam.Actor, d Name, e LogEntry) (LogEntry, error) {
	if err := e.check(); err != nil {
		return e, err
	}
	err := s.change(ctx, a, d, "device.log", map[string]any{"severity": e.Severity}, func(ctx context.Context, tx *store.Tx) (err error) {
		e, err = s.writeLog(ctx, tx, d, e)
		return err
	})
	return e, err
}

func (s *Service) writeLog(ctx context.Context, tx *store.Tx, d Name, e LogEntry) (LogEntry, error) {
	var err error
	e.ID = newID()
	now := s.now()
	if e.Logged.IsZero() {
		e.Logged = now
	}
	if e.Data == nil {
		e.Data = []byte{}
	}
	const q = `INSERT INTO device_log (org, type, device, id, message, severity, data, sealed_data, size, logged_at, received_at, plain)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)`
	message := sealed.DeviceLogMessage.Arg(e.Message, d.Org, d.Type, d.ID, e.ID)
	err = sealed.Exec(ctx, tx, q, d.Org, d.Type, d.ID, e.ID, message, e.Severity, []byte{}, sealedData(d, e), len(e.Message)+len(e.Data),
		e.Logged.UnixMicro(), now.UnixMicro(), e.plain)
	if err != nil {
		return e, fmt.Errorf("insert log entry: %w", err)
	}
	const prune = `DELETE FROM device_log WHERE org = $1 AND type = $2 AND device = $3 AND id IN (SELECT id FROM (
		SELECT id, SUM(size) OVER (ORDER BY id DESC) AS bytes, ROW_NUMBER() OVER (ORDER BY id DESC) AS place
		FROM device_log WHERE org = $1 AND type = $2 AND device = $3) AS newer WHERE bytes > $4 OR place > $5)`
	_, err = tx.ExecContext(ctx, prune, d.Org, d.Type, d.ID, MaxLog, maxEntries)
	return e, errs.While("prune log", err)
}

// DeleteLogEntry deletes one entry of a device's log.
func (s *Service) DeleteLogEntry(ctx context.Context, a iam.Actor, d Name, id string) error {
	return s.change(ctx, a, d, "device.log.delete", map[string]any{"entry": safetext.Bytes(id, maxQuoted)}, func(ctx context.Context, tx *store.Tx) error {
		res, err := tx.ExecContext(ctx, `DELETE FROM device_log WHERE org = $1 AND type = $2 AND device = $3 AND id = $4`, d.Org, d.Type, d.ID, id)
		return store.Found(res, err, noEntry(id))
	})
}

// ClearLog empties a device's log.
func (s *Service) ClearLog(ctx context.Context, a iam.Actor, d Name) error {
	return s.change(ctx, a, d, "device.log.clear", nil, func(ctx context.Context, tx *store.Tx) error { return clearLog(ctx, tx, d) })
}

func clearLog(ctx context.Context, tx *store.Tx, d Name) error {
	_, err := tx.ExecContext(ctx, `DELETE FROM device_log WHERE org = $1 AND type = $2 AND device = $3`, d.Org, d.Type, d.ID)
	return errs.While("clear log", err)
}

// ErrorCodes returns the error codes of a device, the latest first.
func (s *Service) ErrorCodes(ctx context.Context, a iam.Actor, d Name) (all []ErrorCode, err error) {
	err = s.view(ctx, a, d, func(ctx context.Context, tx *store.Tx) (err error) {
		const q = `SELECT code, logged_at FROM device_error_code WHERE org = $1 AND type = $2 AND device = $3 ORDER BY id DESC`
		all, err = store.List(ctx, tx, func(e *ErrorCode, row store.Scanner) error {
			return row.Scan(&e.Code, store.UnixTime(&e.Logged))
		}, q, d.Org, d.Type, d.ID)
		return errs.While("list error codes", err)
	})
	return all, err
}

// AddErrorCode adds an error code to those of a device, and returns it as it is kept.
func (s *Service) AddErrorCode(ctx context.Context, a iam.Actor, d Name, e ErrorCode) (ErrorCode, error) {
	err := s.change(ctx, a, d, "device.error", map[string]any{"code": e.Code}, func(ctx context.Context, tx *store.Tx) (err error) {
		e, err = s.writeErrorCode(ctx, tx, d, e)
		return err
	})
	return e, err
}

func (s *Service) writeErrorCode(ctx context.Context, tx *store.Tx, d Name, e ErrorCode) (ErrorCode, error) {
	id := newID()
	if e.Logged.IsZero() {
		e.Logged = s.now()
	}
	const q = `INSERT INTO device_error_code (org, type, device, id, code, logged_at) VALUES ($1, $2, $3, $4, $5, $6)`
	if _, err := tx.ExecContext(ctx, q, d.Org, d.Type, d.ID, id, e.Code, e.Logged.UnixMicro()); err != nil {
		return e, fmt.Errorf("insert error code: %w", err)
	}
	const prune = `DELETE FROM device_error_code WHERE org = $1 AND type = $2 AND device = $3 AND id <= (
		SELECT id FROM device_error_code WHERE org = $1 AND type = $2 AND device = $3 ORDER BY id DESC LIMIT 1 OFFSET $4)`
	_, err := tx.ExecContext(ctx, prune, d.Org, d.Type, d.ID, maxErrorCodes)
	return e, errs.While("prune error codes", err)
}

// ClearErrorCodes deletes the error codes of a device.
func (s *Service) ClearErrorCodes(ctx context.Context, a iam.Actor, d Name) error {
	return s.change(ctx, a, d, "device.error.clear", nil, func(ctx context.Context, tx *store.Tx) error { return clearErrorCodes(ctx, tx, d) })
}

func clearErrorCodes(ctx context.Context, tx *store.Tx, d Name) error {
	_, err := tx.ExecContext(ctx, `DELETE FROM device_error_code WHERE org = $1 AND type = $2 AND device = $3`, d.Org, d.Type, d.ID)
	return errs.While("clear error codes", err)
}

// maxQuoted limits how much untrusted text a message repeats.
const maxQuoted = 200
