// Package sealed encrypts the columns of the SQL state that hold personal data.
//
// A value is bound to its table, column and row, so it opens nowhere else. An organisation's rows
// are sealed with its key, and all others with the installation's. An empty value stays empty.
//
// Values that earlier releases stored in the clear are read as they are until Upgrade has sealed
// them. So sealing keeps a copy of the database secret, but does not stop somebody who can write
// to the database from replacing a value.
package sealed

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A stored value is one of these prefixes, then base64. No text that KeepMQ accepts starts with mark.
const (
	mark           = "\x01"
	byInstallation = mark + "i"
	byOrg          = mark + "o"
	hashed         = mark + "h"
)

// ErrUnreadable is in the error for a value that does not open.
var ErrUnreadable = errors.New("a sealed value was changed, or its key is gone")

// keyWait bounds the first read of an organisation's key, which needs a connection of its own.
const keyWait = 10 * time.Second

var encoding = base64.RawStdEncoding

// Use makes the transactions of db seal and open with ring. Until then they store values as they are.
func Use(db store.DB, ring *keyring.Ring) { db.UseKeys(keys{ring}) }

// IsHash reports whether a stored value is a keyed hash.
func IsHash(stored string) bool { return strings.HasPrefix(stored, hashed) }

type keys struct{ ring *keyring.Ring }

func (k keys) sealer(ctx context.Context, org string) (*keyring.Sealer, error) {
	if s := k.ring.Loaded(auth.OrgID(org)); s != nil {
		return s, nil
	}
	ctx, cancel := context.WithTimeout(ctx, keyWait)
	defer cancel()
	return k.ring.Sealer(ctx, auth.OrgID(org))
}

// lacksKey reports whether an error says that a key is missing or damaged, and not that it cannot be read now.
func lacksKey(err error) bool {
	return errs.CodeOf(err) == errs.NotFound || errors.Is(err, keyring.ErrDamagedKey)
}

func (k keys) Seal(ctx context.Context, org, place, value string) (string, error) {
	if org != "" {
		sealer, err := k.sealer(ctx, org)
		if err == nil {
			return byOrg + encoding.EncodeToString(sealer.Seal(nil, []byte(value), []byte(place))), nil
		}
		// The transaction that creates an organisation has not committed its key yet, and an
		// organisation whose key is damaged must still get the alert about that.
		if !lacksKey(err) {
			return "", err
		}
	}
	box, err := k.ring.Seal(place, []byte(value))
	if err != nil {
		return "", err
	}
	return byInstallation + encoding.EncodeToString(box), nil
}

func (k keys) Open(ctx context.Context, org, place, stored string) (string, error) {
	if len(stored) < len(byOrg) {
		return "", ErrUnreadable
	}
	buffer := make([]byte, 0, len(place)+len(stored)*3/2) // for the place, the box and the value
	buffer, err := encoding.AppendDecode(append(buffer, place...), []byte(stored[len(byOrg):]))
	if err != nil {
		return "", ErrUnreadable
	}
	bound, box, spare := buffer[:len(place)], buffer[len(place):], buffer[len(buffer):]
	var value []byte
	switch stored[:len(byOrg)] {
	case byInstallation:
		value, err = k.ring.Open(place, box)
	case byOrg:
		sealer, failed := k.sealer(ctx, org)
		if failed != nil && lacksKey(failed) {
			return "", errors.Join(ErrUnreadable, failed)
		}
		if failed != nil {
			return "", failed
		}
		value, err = sealer.Open(spare, box, bound)
	default:
		return "", ErrUnreadable
	}
	if err != nil {
		return "", ErrUnreadable
	}
	return string(value), nil
}

func (k keys) Hash(purpose, value string) string {
	const size = 18
	return hashed + encoding.EncodeToString(k.ring.MAC("column "+purpose, []byte(value))[:size])
}
