package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func (s *server) lockRoutes(r router) {
	get(r, "/orgs/{org}/locks", "list-locks", "List an organisation's locks", byOrg(s.registry.Locks.Locks, listOf(lock)))
	create(r, "/orgs/{org}/locks", "create-lock", "Create a lock, and disconnect those it matches", s.createLock)
	remove(r, "/orgs/{org}/locks/{id}", "delete-lock", "Delete a lock", s.deleteLock)
	get(r, "/locks", "list-all-locks", "List the installation's locks", s.listAllLocks)
	create(r, "/locks", "create-lock-of-all", "Lock a person, an address, an authority or a client identifier out of the installation", s.createLockOfAll)
	remove(r, "/locks/{id}", "delete-lock-of-all", "Delete a lock of the installation", s.deleteLockOfAll)
}

// Lock denies something every new connection and request, and has ended those
// that there were.
type Lock struct {
	ID      string     `json:"id"`
	Kind    string     `json:"kind" enum:"principal,type,address,authority,client,key"`
	Target  string     `json:"target"`
	Reason  string     `json:"reason"`
	Maker   string     `json:"maker" doc:"Who locked, as kind:org:id."`
	Created time.Time  `json:"created"`
	Expires *time.Time `json:"expires,omitempty" doc:"Absent: never."`
}

func lock(l records.Lock) Lock {
	x := Lock{ID: l.ID, Kind: l.Kind, Target: l.Target, Reason: l.Reason, Maker: l.Maker, Created: utc(l.Created)}
	if !l.Expires.IsZero() {
		end := utc(l.Expires)
		x.Expires = &end
	}
	return x
}

// NewLock is what a lock is made of.
type NewLock struct {
	Kind    string     `json:"kind" enum:"principal,type,address,authority,client,key" doc:"What the target is."`
	Target  string     `json:"target" minLength:"1" maxLength:"300" doc:"principal: device:TYPE:ID, gateway:TYPE:ID, application:KEY, user:NAME or person:ID. type: a device type. address: an IP address or a range (CIDR). authority: the authority key identifier of a certificate authority. client: an MQTT client identifier. key: the SHA-256 of the public key in a device's certificate."`
	Reason  string     `json:"reason" minLength:"1" maxLength:"200" doc:"Shown to the locked-out client after it has authenticated."`
	Expires *time.Time `json:"expires,omitempty" doc:"Absent: never."`
}

func (n NewLock) of(org auth.OrgID) records.Lock {
	l := records.Lock{Org: org, Kind: n.Kind, Target: n.Target, Reason: n.Reason}
	if n.Expires != nil {
		l.Expires = *n.Expires
	}
	return l
}

// InLock names a lock of the installation.
type InLock struct {
	ID string `path:"id" minLength:"1" maxLength:"64" doc:"The lock."`
}

func (s *server) lockOut(ctx context.Context, actor iam.Actor, l records.Lock) (*body[Lock], error) {
	l, err := s.registry.Locks.CreateLock(ctx, actor, l)
	return reply(l, err, lock)
}

func (s *server) createLock(ctx context.Context, actor iam.Actor, in *inOrgBody[NewLock]) (*body[Lock], error) {
	return s.lockOut(ctx, actor, in.Body.of(in.org()))
}

func (s *server) deleteLock(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	InLock
}) error {
	return s.registry.Locks.DeleteLock(ctx, actor, in.org(), in.ID)
}

func (s *server) listAllLocks(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[list[Lock]], error) {
	all, err := s.registry.Locks.Locks(ctx, actor, "")
	return reply(all, err, listOf(lock))
}

func (s *server) createLockOfAll(ctx context.Context, actor iam.Actor, in *struct{ Body NewLock }) (*body[Lock], error) {
	return s.lockOut(ctx, actor, in.Body.of(""))
}

func (s *server) deleteLockOfAll(ctx context.Context, actor iam.Actor, in *InLock) error {
	return s.registry.Locks.DeleteLock(ctx, actor, "", in.ID)
}
