package records

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// What a lock may be of.
const (
	LockPrincipal = "principal" // "device:TYPE:ID", "gateway:TYPE:ID", "application:KEY", "user:NAME" or "person:ID"
	LockType      = "type"      // a device type
	LockAddress   = "address"   // an IP address, or a range of them (CIDR)
	LockAuthority = "authority" // a certificate authority, by the key identifier in the certificates it issued (RFC 5280 §4.2.1.1)
	LockClient    = "client"    // an MQTT client identifier
	LockKey       = "key"       // a device's key, by the SHA-256 of the public one in its certificate (SubjectPublicKeyInfo)
)

// Limits on locks.
const (
	MaxLocks  = 1000 // of an organisation, and of the installation
	MaxReason = 200
)

// A Lock denies what it is of every new connection and request, and ends those
// there are, until it expires or is deleted. What it locks out keeps its
// credentials, sessions and queued messages.
type Lock struct {
	Org     auth.OrgID // empty: the whole installation
	ID      string
	Kind    string
	Target  string
	Reason  string // told to who is locked out, once they have proved who they are
	Maker   string // as kind:org:id
	Created time.Time
	Expires time.Time // zero: never
}

// LockColumns lists the columns of one lock, in the order ScanRow reads them.
const LockColumns = `org, id, kind, target, reason, maker, created_at, expires_at`

// ScanRow reads the value from a database row.
func (l *Lock) ScanRow(row store.Scanner) error {
	return row.Scan(&l.Org, &l.ID, &l.Kind, &l.Target, &l.Reason, &l.Maker, store.UnixTime(&l.Created), store.Time(&l.Expires))
}

// Device returns the device or gateway that l locks out, as TYPE:ID.
func (l *Lock) Device() (string, bool) {
	p, err := ParseWho(l.Target)
	return p.ID, l.Kind == LockPrincipal && err == nil && (p.Kind == auth.Device || p.Kind == auth.Gateway)
}

// Check checks a new lock, and writes its target in the one way that is compared.
func (l *Lock) Check(now time.Time) error {
	var bad iam.Mistakes
	bad.Add(iam.CheckText("reason", l.Reason, MaxReason))
	if strings.TrimSpace(l.Reason) == "" {
		bad.Add(errs.E(errs.Invalid, "reason must explain the lock"))
	}
	if !l.Expires.IsZero() && !l.Expires.After(now) {
		bad.Add(errs.E(errs.Invalid, "expires must be in the future"))
	}
	bad.Add(l.checkTarget())
	return bad.Err()
}

func (l *Lock) checkTarget() error {
	switch l.Kind {
	case LockPrincipal:
		p, err := ParseWhoIn(l.Org, l.Target)
		if err != nil {
			return err
		}
		if l.Org == "" && p.Kind != auth.Person {
			return errs.E(errs.Invalid, "only a person can be locked out of the installation; lock %s in its organisation", p.Kind)
		}
		l.Target = p.Kind.String() + ":" + p.ID
		return nil
	case LockType:
		if l.Org == "" {
			return errs.E(errs.Invalid, "a device type is locked in its organisation")
		}
		return auth.CheckName("device type", l.Target)
	case LockAddress:
		prefix, err := ParsePrefix(l.Target)
		if err != nil {
			return errs.E(errs.Invalid, "target must be an IP address or a range, such as 192.0.2.0/24 or 2001:db8::/32")
		}
		l.Target = prefix.String()
		return nil
	case LockAuthority:
		b, err := hex.DecodeString(strings.ReplaceAll(l.Target, ":", ""))
		if err != nil || len(b) < 8 || len(b) > 64 {
			return errs.E(errs.Invalid, "target must be an authority key identifier, in hexadecimal")
		}
		l.Target = hex.EncodeToString(b)
		return nil
	case LockKey:
		b, err := hex.DecodeString(strings.ReplaceAll(l.Target, ":", ""))
		if err != nil || len(b) != sha256.Size || l.Org == "" {
			return errs.E(errs.Invalid, "target must be the SHA-256 of a public key, in hexadecimal, and its lock one of an organisation")
		}
		l.Target = hex.EncodeToString(b)
		return nil
	case LockClient:
		if l.Target == "" || len(l.Target) > 256 {
			return errs.E(errs.Invalid, "target must be a client identifier of 1 to 256 bytes")
		}
		return iam.CheckIdentifier("target", l.Target, 256)
	}
	return errs.E(errs.Invalid, "kind must be %q, %q, %q, %q, %q or %q, is %q", LockPrincipal, LockType, LockAddress, LockAuthority, LockClient, LockKey, iam.Clip(l.Kind))
}

// ParsePrefix reads an address range, or one address.
func ParsePrefix(s string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(s); err == nil {
		return netip.PrefixFrom(a.Unmap().WithZone(""), a.Unmap().BitLen()), nil
	}
	p, err := netip.ParsePrefix(s)
	if err == nil && p.Addr().Is4In6() {
		return netip.Prefix{}, fmt.Errorf("%q is an IPv4 range written as IPv6", s)
	}
	return p.Masked(), err
}
