package access

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Lockable is all of a client, or of an actor, that a lock may be of.
type Lockable struct {
	Principal auth.Principal
	Makers    []auth.Principal // of an API key: who stands behind it
	User      string           // of a login service's client: the MQTT user whose locks apply too
	Devices   []string         // of an MQTT user: the devices, as TYPE:ID, whose own credential it is
	Client    string
	Address   netip.Addr // invalid: not known
	Anywhere  bool       // it is not asked where it is
	// Authority is the key identifier of who issued its certificate, and key is its
	// own, hashed. certified says that it has one: then what is not known may be any.
	Authority string
	Key       string
	Certified bool
}

// LockedRef returns what a lock may be of, from the Ref of a grant.
func LockedRef(ref auth.Ref) Lockable {
	x := Lockable{Principal: ref.Principal, Client: ref.Client, Address: ref.Address}
	for proof := range strings.SplitSeq(ref.Credential, ",") {
		if rest, ok := strings.CutPrefix(proof, "cert:"); ok {
			_, rest, _ = strings.Cut(rest, ":")
			x.Authority, x.Key, _ = strings.Cut(rest, ":")
			x.Certified = true
		}
		if p, ok := records.ParseOutside(proof); ok {
			x.Authority, x.Key = p.KeyID, p.Key
		}
	}
	return x
}

// LockedPrincipal returns what a lock may be of, of somebody who does nothing
// themselves.
func LockedPrincipal(p auth.Principal) Lockable { return Lockable{Principal: p, Anywhere: true} }

// LockedActor returns what a lock may be of, from who asks for something in org.
func LockedActor(a iam.Actor, org auth.OrgID) Lockable {
	x := Lockable{Principal: a.Principal, Anywhere: a.Unattended}
	x.Principal.Org = org
	if ap, err := netip.ParseAddrPort(a.Address); err == nil {
		x.Address = ap.Addr().Unmap()
	} else if addr, err := netip.ParseAddr(a.Address); err == nil {
		x.Address = addr.Unmap()
	}
	return x
}

// A lockSet is the locks of an organisation, or of the installation.
type lockSet struct {
	byTarget map[string][]records.Lock // by kind, a space, and target
	ranges   []lockedRange
}

type lockedRange struct {
	prefix netip.Prefix
	lock   records.Lock
}

// NewLockSet indexes locks by their target.
func NewLockSet(all []records.Lock) *lockSet {
	s := &lockSet{byTarget: map[string][]records.Lock{}}
	for _, l := range all {
		if l.Kind != records.LockAddress {
			k := l.Kind + " " + l.Target
			s.byTarget[k] = append(s.byTarget[k], l)
			continue
		}
		p, err := netip.ParsePrefix(l.Target)
		if err != nil {
			p = netip.Prefix{} // of every address: what cannot be read locks all
		}
		s.ranges = append(s.ranges, lockedRange{p, l})
	}
	return s
}

// Find returns the lock that x is locked by at now, or nil.
func (s *lockSet) Find(x Lockable, now time.Time) *records.Lock {
	good := func(l *records.Lock) bool { return l.Expires.IsZero() || now.Before(l.Expires) }
	for i := range s.ranges {
		g := &s.ranges[i]
		if good(&g.lock) && !x.Anywhere && (!x.Address.IsValid() || !g.prefix.IsValid() || g.prefix.Contains(x.Address.WithZone(""))) {
			return &g.lock
		}
	}
	keys := []string{records.LockPrincipal + " " + x.Principal.Kind.String() + ":" + x.Principal.ID, records.LockClient + " " + x.Client}
	if k := x.Principal.Kind; k == auth.Device || k == auth.Gateway {
		typ, _ := x.Principal.TypeAndID()
		keys = append(keys, records.LockType+" "+typ)
	}
	for _, device := range x.Devices {
		typ, _, _ := strings.Cut(device, ":")
		keys = append(keys, records.LockPrincipal+" device:"+device, records.LockType+" "+typ)
	}
	if x.User != "" {
		keys = append(keys, records.LockPrincipal+" user:"+x.User)
	}
	if x.Authority != "" {
		keys = append(keys, records.LockAuthority+" "+x.Authority)
	}
	if x.Key != "" {
		keys = append(keys, records.LockKey+" "+x.Key)
	}
	for _, k := range keys {
		if i := slices.IndexFunc(s.byTarget[k], func(l records.Lock) bool { return good(&l) }); i >= 0 {
			return &s.byTarget[k][i]
		}
	}
	if x.Certified && (x.Authority == "" || x.Key == "") {
		unknown := func(kind string) bool {
			return kind == records.LockAuthority && x.Authority == "" || kind == records.LockKey && x.Key == ""
		}
		for k, of := range s.byTarget {
			if i := slices.IndexFunc(of, func(l records.Lock) bool { return unknown(l.Kind) && good(&l) }); i >= 0 {
				return &s.byTarget[k][i]
			}
		}
	}
	return nil
}

// Unlocked checks that no lock, of x's organisation or of the installation, is of x.
func (r *Guard) Unlocked(ctx context.Context, x Lockable) error {
	for _, org := range []auth.OrgID{x.Principal.Org, ""} {
		s, err := r.LocksOf(ctx, org)
		if err != nil {
			return err
		}
		if len(s.byTarget) == 0 && len(s.ranges) == 0 {
			continue
		}
		if l := s.Find(x, r.core.Clock()); l != nil {
			return errs.E(errs.Denied, "locked: %s", l.Reason)
		}
		for _, m := range x.Makers {
			if s.Find(LockedPrincipal(m), r.core.Clock()) != nil {
				return errs.E(errs.Denied, "locked: the owner of this API key is locked out")
			}
		}
	}
	return nil
}

// UnlockedActor is unlocked for who asks for something in org, which may be none.
func (r *Guard) UnlockedActor(ctx context.Context, a iam.Actor, org auth.OrgID) error {
	if a.Principal.Kind == auth.System {
		return nil
	}
	x := LockedActor(a, org)
	if a.Principal.Kind == auth.Application && org != "" {
		acc, err := r.Account(ctx, x.Principal, func(*Account) bool { return true })
		if err != nil {
			return iam.Outage.Wrap(err)
		}
		x.Makers = acc.makers
	}
	return iam.Outage.Wrap(r.Unlocked(ctx, x))
}

// UnlockedOf returns those of the devices ("type:id") of org that are not locked.
func (r *Guard) UnlockedOf(ctx context.Context, org auth.OrgID, devices []string) ([]string, error) {
	s, err := r.LocksOf(ctx, org)
	if err != nil || len(s.byTarget) == 0 {
		return devices, err
	}
	var all []string
	for _, d := range devices {
		if s.Find(LockedPrincipal(auth.Principal{Org: org, Kind: auth.Device, ID: d}), r.core.Clock()) == nil {
			all = append(all, d)
		}
	}
	return all, nil
}

// LocksOf returns the locks of an organisation, as remembered or else as the store
// has them.
func (r *Guard) LocksOf(ctx context.Context, org auth.OrgID) (*lockSet, error) {
	s, generation := r.locks.Get(org)
	if s != nil {
		return s, nil
	}
	const q = `SELECT ` + records.LockColumns + ` FROM lockout WHERE org = $1`
	scope := iam.ForOrg(ctx, org)
	if org == "" {
		scope = store.ForAll(ctx) // of the installation
	}
	all, err := iam.List[records.Lock](scope, r.core, q, org)
	if err != nil {
		return nil, fmt.Errorf("read locks: %w", err)
	}
	s = NewLockSet(all)
	r.locks.Put(org, s, generation)
	return s, nil
}
