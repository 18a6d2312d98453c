package store

import (
	"database/sql"
	"time"
)

// FromMicros returns the time, in UTC, that was stored with Time.UnixMicro.
func FromMicros(us int64) time.Time { return time.UnixMicro(us).UTC() }

// TimeOrZero is FromMicros for an optional time: 0 is the zero time.
func TimeOrZero(us int64) time.Time {
	if us == 0 {
		return time.Time{}
	}
	return FromMicros(us)
}

// MicrosOrZero is the inverse of TimeOrZero.
func MicrosOrZero(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

// Time scans a column of microseconds into t. 0 and NULL are the zero time.
func Time(t *time.Time) sql.Scanner { return microseconds{t, TimeOrZero} }

// UnixTime is Time for a column that always holds a time: 0 is the start of 1970.
func UnixTime(t *time.Time) sql.Scanner { return microseconds{t, FromMicros} }

type microseconds struct {
	into    *time.Time
	convert func(int64) time.Time
}

func (m microseconds) Scan(column any) error {
	var n sql.NullInt64
	err := n.Scan(column)
	*m.into = m.convert(n.Int64)
	return err
}
