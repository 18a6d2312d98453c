package keyring

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// A series is a kind of keys that are named after the period in which they are
// first used: every process with this database finds, or makes, the same ones. Each
// is good for some periods more, and is then deleted.
type series struct {
	prefix string // of their names
	period time.Duration
	after  int64 // periods for which a key is good after its own
}

const (
	ticketPeriod = 12 * time.Hour
	ticketOpens  = 2
)

// Those of TLS session tickets open what they sealed, and those of access tokens
// prove what they signed, for the periods after.
var (
	tickets = series{"ticket:", ticketPeriod, ticketOpens}
	signers = series{"signer:", 24 * time.Hour, 1}
)

func (s series) name(period int64) string { return s.prefix + strconv.FormatInt(period, 10) }

// TicketKeys returns the keys of TLS session tickets for one purpose, such as one
// port: first the one that seals at now, then those that open. Among these is the
// next one, for another node's clock may be ahead. Keys whose time is over are
// deleted.
//
// Who has such a key can make a ticket in the name of any client certificate, so
// they are kept like the keys of the authorities.
func (r *Ring) TicketKeys(ctx context.Context, purpose string, now time.Time) ([][32]byte, error) {
	keys, err := r.series(ctx, tickets, "keepmq ticket 1\x00"+purpose, now)
	if err != nil {
		return nil, fmt.Errorf("session ticket keys: %w", err)
	}
	return keys, nil
}

// SigningKeys returns what the keys are made of that sign for one purpose: first
// that of the one that signs at now, then those of the others that may have, and the
// next one's, so that it is known before it signs. until is when the first changes.
func (r *Ring) SigningKeys(ctx context.Context, purpose string, now time.Time) (keys [][32]byte, until time.Time, err error) {
	if keys, err = r.series(ctx, signers, "keepmq signer 1\x00"+purpose, now); err != nil {
		return nil, time.Time{}, fmt.Errorf("signing keys: %w", err)
	}
	return keys, now.Truncate(signers.period).Add(signers.period), nil
}

// series returns what info makes of the keys that are good at now: of the present
// one, the next, and those before.
func (r *Ring) series(ctx context.Context, s series, info string, now time.Time) ([][32]byte, error) {
	current := now.Unix() / int64(s.period/time.Second)
	periods := []int64{current, current + 1}
	for i := range s.after {
		periods = append(periods, current-1-i)
	}
	var keys [][32]byte
	err := r.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		keys = nil // a transaction may be tried again
		if err := forget(ctx, tx, s, current); err != nil {
			return err
		}
		for _, period := range periods {
			key, err := r.unwrap(ctx, tx, s.name(period))
			if errors.Is(err, sql.ErrNoRows) && period >= current {
				if err = r.create(ctx, tx, s.name(period)); err == nil {
					key, err = r.unwrap(ctx, tx, s.name(period))
				}
			}
			if errors.Is(err, sql.ErrNoRows) { // it was not used then
				continue
			}
			if err != nil {
				return err
			}
			derived, err := hkdf.Key(sha256.New, key, nil, info, keySize)
			clear(key)
			if err != nil {
				return err
			}
			keys = append(keys, [32]byte(derived))
		}
		return nil
	})
	return keys, err
}

// forget deletes the keys of s that are not of this time.
func forget(ctx context.Context, tx *store.Tx, s series, current int64) error {
	const q = `SELECT name FROM data_key WHERE name LIKE $1`
	var old []string
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var name string
		if err := rows.Scan(&name); err != nil {
			return err
		}
		period, err := strconv.ParseInt(strings.TrimPrefix(name, s.prefix), 10, 64)
		if err != nil || period < current-s.after || period > current+1 {
			old = append(old, name)
		}
		return nil
	}, q, s.prefix+"%")
	if err != nil {
		return err
	}
	for _, name := range old {
		if _, err := tx.ExecContext(ctx, `DELETE FROM data_key WHERE name = $1`, name); err != nil {
			return err
		}
	}
	return nil
}
