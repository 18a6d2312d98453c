package store

import (
	"context"
	"sync/atomic"
)

// Keys seal and open the values of columns. Package sealed implements and uses them.
type Keys interface {
	// Seal returns text that only Open can decrypt, and only for the same org and place.
	Seal(ctx context.Context, org, place, value string) (string, error)
	Open(ctx context.Context, org, place, stored string) (string, error)
	// Hash returns a keyed hash of value.
	Hash(purpose, value string) string
}

// A KeyHolder is the part of a driver that hands Keys to its transactions.
type KeyHolder struct{ keys atomic.Pointer[Keys] }

// UseKeys implements DB.
func (h *KeyHolder) UseKeys(k Keys) { h.keys.Store(&k) }

// WithKeys returns fn with the keys added to its transaction.
func (h *KeyHolder) WithKeys(fn func(*Tx) error) func(*Tx) error {
	return func(tx *Tx) error {
		if k := h.keys.Load(); k != nil {
			tx.keys = *k
		}
		return fn(tx)
	}
}

// Keys returns what DB.UseKeys was given, or nil before that.
func (t *Tx) Keys() Keys { return t.keys }
