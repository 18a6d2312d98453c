// Package ledger remembers who had which rights when.
//
// It stores the inputs of access decisions, called facts, each with the period in which it
// held. They are written in the transaction of the change. Storing inputs keeps a change
// cheap: attaching one device to a gateway of ten thousand writes one fact.
package ledger

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Keep is how long a fact is kept after it stopped holding.
const Keep = 400 * 24 * time.Hour

// The kinds of facts. The names are stored.
const (
	orgFact         = "org"
	deviceFact      = "device" // parent: its gateway
	groupFact       = "group"  // name: a device; parent: a group that it is in
	userFact        = "user"
	applicationFact = "application"
	serviceFact     = "service"
	personFact      = "person"
	lockFact        = "lock" // parent: the kind of lock, a space, and its target
)

// A Service keeps the ledger of one store. It is safe for concurrent use.
type Service struct {
	core   *iam.Core
	access *access.Guard
}

// New returns a Service that records every change made through c.
func New(c *iam.Core, guard *access.Guard) *Service {
	r := &Service{c, guard}
	c.Changed = r.record
	return r
}

// A scope selects the facts of one kind. An empty name or parent means any.
type scope struct {
	org                auth.OrgID
	kind, name, parent string
}

func (s scope) where() iam.Statement {
	var q iam.Statement
	q.And("org = %s AND kind = %s", s.org, s.kind)
	if s.name != "" {
		q.And("name = %s", s.name)
	}
	if s.parent != "" {
		q.And("parent = %s AND parent <> ''", s.parent)
	}
	return q
}

// stale returns the facts that e may have changed.
func stale(e iam.Effect) (all []scope) {
	if e.Locks {
		all = append(all, scope{org: e.Org, kind: lockFact})
	}
	// Affected often names every key and member. Checking them all would slow a revocation.
	noun, _, _ := strings.Cut(e.Action, ".")
	switch noun {
	case applicationFact, serviceFact:
		return append(all, scope{org: e.Org, kind: noun, name: e.Target})
	case "member":
		return append(all, scope{org: e.Org, kind: personFact, name: e.Target})
	}
	gateway := auth.Principal{Org: e.Org, Kind: auth.Gateway, ID: e.Target} // has a group of its own
	if e.Action == "role.update" || e.Action == "group.delete" || e.Action == "device.delete" && slices.Contains(e.Affected, gateway) {
		all = append(all, scope{org: e.Org, kind: applicationFact}, scope{org: e.Org, kind: serviceFact}, scope{org: e.Org, kind: personFact})
	}
	if user, ok := e.Detail["disabled_user"].(string); ok {
		all = append(all, scope{org: e.Org, kind: userFact, name: user})
	}
	if e.Detail["users_with_default_rules"] != nil {
		all = append(all, scope{org: e.Org, kind: userFact})
	}
	if e.Action == "group.devices" {
		return all // see writer.move
	}
	for _, p := range e.Affected {
		switch p.Kind {
		case auth.AnyKind:
			all = append(all, scope{org: p.Org, kind: orgFact})
		case auth.Device, auth.Gateway:
			all = append(all, scope{org: p.Org, kind: deviceFact, name: p.ID})
		case auth.Application:
			if noun == "bridge" { // has a key of its own
				all = append(all, scope{org: p.Org, kind: applicationFact, name: p.ID})
			}
		case auth.User, auth.Person:
			if noun != "device" {
				all = append(all, scope{org: p.Org, kind: p.Kind.String(), name: p.ID})
			}
		}
	}
	return all
}

// record updates the facts that the given changes have affected.
func (r *Service) record(ctx context.Context, tx *store.Tx, did []iam.Effect) error {
	w := writer{r, tx, r.core.Now()}
	var scopes []scope
	created := map[auth.OrgID][]records.DeviceName{}
	for _, e := range did {
		if e.Action == "device.create" && len(e.Affected) <= 1 { // no other fact changes
			created[e.Org] = append(created[e.Org], records.SplitName(e.Target))
			continue
		}
		var err error
		if e.Moves != nil {
			err = w.move(ctx, e.Org, *e.Moves)
		}
		switch e.Action {
		case "org.create":
			err = w.all(ctx, e.Org)
		case "org.delete":
			_, err = tx.ExecContext(ctx, `DELETE FROM rights_fact WHERE org = $1`, e.Org)
		case "device.delete": // deleting a gateway detaches its devices
			var attached map[key]string
			attached, err = w.holding(ctx, scope{org: e.Org, kind: deviceFact, parent: e.Target})
			for k := range attached {
				scopes = append(scopes, scope{org: e.Org, kind: deviceFact, name: k.name})
			}
		}
		if err != nil {
			return fmt.Errorf("record rights: %w", err)
		}
		scopes = append(scopes, stale(e)...)
	}
	for org, names := range created {
		if err := w.beginDevices(ctx, org, names); err != nil {
			return fmt.Errorf("record rights: %w", err)
		}
	}
	return errs.While("record rights", w.sync(ctx, scopes...))
}

// RecordRights updates the ledger after changes outside the registry: an upgrade, which may add permissions to
// built-in roles, or a restore. It also drops old facts.
func (r *Service) RecordRights(ctx context.Context) error {
	ctx = store.ForAll(ctx)
	var orgs []string
	err := r.core.DB.Update(ctx, func(tx *store.Tx) (err error) {
		now := r.core.Now()
		if _, err := tx.ExecContext(ctx, `DELETE FROM rights_fact WHERE ended_at <> 0 AND ended_at < $1`, now.Add(-Keep).UnixMicro()); err != nil {
			return err
		}
		if orgs, err = store.Column[string](ctx, tx, `SELECT id FROM org WHERE restoring = ''`); err != nil {
			return err
		}
		return writer{r, tx, now}.sync(ctx, scope{kind: lockFact})
	})
	for i := 0; i < len(orgs) && err == nil; i++ {
		err = r.core.DB.Update(ctx, func(tx *store.Tx) error { return writer{r, tx, r.core.Now()}.all(ctx, auth.OrgID(orgs[i])) })
	}
	return errs.While("record rights", err)
}
