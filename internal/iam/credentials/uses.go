package credentials

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// How uses of tokens are stored: at a connect nothing is written.
const (
	keepUsesEvery = 20 * time.Second
	UsesAtOnce    = 1000   // in one transaction
	usesSoon      = 10_000 // so many do not wait for the time to come
)

// A useKey is one token of somebody; version 0 is what is not a token of ours.
type useKey struct {
	org     auth.OrgID
	uid     string
	version int
}

func (k useKey) compare(other useKey) int {
	return cmp.Or(cmp.Compare(k.org, other.org), cmp.Compare(k.uid, other.uid), cmp.Compare(k.version, other.version))
}

// A use is when, and from where, a token was last used.
type use struct {
	at      time.Time
	address string
	holder  auth.Principal
}

// Uses is what was used since it was last stored.
type Uses struct {
	mu   sync.Mutex // guards the fields below
	of   map[useKey]use
	full background.Signal // it is time to store them
}

func (u *Uses) filled() chan struct{} {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.full == nil {
		u.full = background.NewSignal()
	}
	return u.full
}

// Note records that one version of a's token was used.
func (u *Uses) Note(a *access.Account, version int, at time.Time, address string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.of == nil {
		u.of = map[useKey]use{}
	}
	u.of[useKey{a.Principal.Org, a.UID, version}] = use{at, address, a.Principal}
	if len(u.of) >= usesSoon && u.full != nil {
		u.full.Notify()
	}
}

// take returns all uses, which are the caller's to store.
func (u *Uses) take() map[useKey]use {
	u.mu.Lock()
	defer u.mu.Unlock()
	of := u.of
	u.of = nil
	return of
}

// back gives back what could not be stored. What was used since then stays.
func (u *Uses) back(of map[useKey]use) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.of == nil {
		u.of = of
		return
	}
	for k, x := range of {
		if _, later := u.of[k]; !later {
			u.of[k] = x
		}
	}
}

// KeepUses stores when tokens were last used, a while later and many at a time,
// until ctx ends. What is used from then on is for StoreUses.
func (r *Service) KeepUses(ctx context.Context) {
	background.Run(ctx, r.core.Log, background.Job{
		Do:      r.StoreUses,
		Next:    background.Aligned(keepUsesEvery),
		Wake:    r.uses.filled(),
		Failure: "cannot store when tokens were last used; will retry",
	})
}

// StoreUses stores when tokens were last used. What cannot be stored stays
// remembered.
func (r *Service) StoreUses(ctx context.Context) error {
	all := r.uses.take()
	// In the order of the primary key, each transaction touches few of its pages.
	for batch := range slices.Chunk(slices.SortedFunc(maps.Keys(all), useKey.compare), UsesAtOnce) {
		if err := r.storeUses(ctx, batch, all); err != nil {
			r.uses.back(all)
			return err
		}
		for _, k := range batch {
			delete(all, k)
		}
	}
	return r.storeRehashes(ctx)
}

func (r *Service) storeUses(ctx context.Context, batch []useKey, all map[useKey]use) error {
	return store.UpdateShared(store.ForAll(ctx), r.core.DB, len(batch), func(tx *store.Tx) error {
		ctx := context.WithoutCancel(ctx) // saves each statement a goroutine; tx ends with ctx anyway
		for _, k := range batch {
			x := all[k]
			// Who was deleted meanwhile has used nothing.
			table, where, args := records.TokenRow(x.holder)
			q := `INSERT INTO credential_use (org, uid, version, used_at, address)
				SELECT org, uid, $4, $5, $6 FROM ` + table + ` WHERE ` + where + ` AND uid = $7
				ON CONFLICT (org, uid, version) DO UPDATE SET used_at = excluded.used_at, address = excluded.address`
			if _, err := tx.ExecContext(ctx, q, append(args, k.version, x.at.UnixMicro(), x.address, k.uid)...); err != nil {
				return fmt.Errorf("store use of token: %w", err)
			}
		}
		return nil
	})
}

// HostOf returns the address of "address:port", or what it is given.
func HostOf(s string) string {
	if a, err := netip.ParseAddrPort(s); err == nil {
		return a.Addr().Unmap().String()
	}
	return iam.Clip(s)
}
