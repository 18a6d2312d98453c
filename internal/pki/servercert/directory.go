package servercert

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"golang.org/x/crypto/acme/autocert"
)

// accountEntry is autocert's name for the account key.
const accountEntry = "acme_account+key"

// A directoryCache is the part of the cache that belongs to one ACME directory.
//
// Older versions stored entries without a directory. The first directory to ask
// inherits that account key, because CAA records and external bindings may be tied to
// it. Such a certificate may be from any authority: it is served only until the
// configured one issues another.
type directoryCache struct {
	all    *cache
	prefix string
}

func (c *cache) of(directory string) directoryCache {
	sum := sha256.Sum256([]byte(directory))
	return directoryCache{c, fmt.Sprintf("%x/", sum[:12])}
}

// Get implements autocert.Cache.
func (d directoryCache) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := d.all.Get(ctx, d.prefix+name)
	if name != accountEntry || !errors.Is(err, autocert.ErrCacheMiss) {
		return data, err
	}
	if data, err = d.all.Get(ctx, name); err != nil {
		return nil, err
	}
	return data, d.Put(ctx, name, data)
}

// Put implements autocert.Cache. It replaces an entry that has no directory.
func (d directoryCache) Put(ctx context.Context, name string, data []byte) error {
	if err := d.all.Put(ctx, d.prefix+name, data); err != nil {
		return err
	}
	return d.all.Delete(ctx, name)
}

// Delete implements autocert.Cache.
func (d directoryCache) Delete(ctx context.Context, name string) error {
	return d.all.Delete(ctx, d.prefix+name)
}
