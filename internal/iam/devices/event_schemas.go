package devices

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// EventSchema returns the schema of a device type's events, or nil if it has none.
func (r *Service) EventSchema(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (*eventschema.Definition, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.TypeRead, rbac.Shared)
	if err != nil {
		return nil, err
	}
	var found *eventschema.Definition
	err = r.core.View(ctx, func(tx *store.Tx) error {
		if _, err := records.ReadType(ctx, tx, org, id); err != nil {
			return err
		}
		all, err := records.ReadEventSchemas(ctx, tx, org)
		if d, ok := all[id]; ok {
			found = &d
		}
		return err
	})
	return found, err
}

// SetEventSchema replaces the schema of a device type's events or, with nil, removes it.
// It applies to clients that are connected, too.
func (r *Service) SetEventSchema(ctx context.Context, a iam.Actor, org auth.OrgID, id string, d *eventschema.Definition) error {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.TypeWrite, rbac.WholeOrg)
	if err != nil {
		return err
	}
	var stored []byte
	detail := map[string]any{"on_invalid": "accept"}
	if d != nil {
		if err := d.Check(); err != nil {
			return err
		}
		stored, err = json.Marshal(d)
		if err != nil {
			return errs.While("encode event schema", err)
		}
		detail = map[string]any{"on_invalid": d.OnInvalid(), "events": strings.Join(d.Events, " "), "sha256": fmt.Sprintf("%x", sha256.Sum256([]byte(d.Text)))}
	}
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		// Gateways and applications publish a type's events too, so every grant of the organisation is renewed.
		e := iam.Effect{Org: org, Action: "type.schema", Target: id, Detail: detail, Types: true, Affected: []auth.Principal{{Org: org}}}
		if _, err := records.ReadType(ctx, tx, org, id); err != nil {
			return e, err
		}
		if d != nil {
			if err := mayHaveSchema(ctx, tx, org, id, d.Events); err != nil {
				return e, err
			}
		}
		_, err := tx.ExecContext(ctx, `UPDATE device_type SET event_schema = $3 WHERE org = $1 AND id = $2`, org, id, string(stored))
		return e, errs.While("update device type", err)
	})
}

// mayHaveSchema refuses a schema that would check nothing, or that would exceed the limit on schemas.
func mayHaveSchema(ctx context.Context, tx *store.Tx, org auth.OrgID, id string, events []string) error {
	topics, err := records.ReadTopics(ctx, tx, org)
	if err != nil {
		return err
	}
	if err := checkMayHaveSchema(topics, id); err != nil {
		return err
	}
	if err := checkEventNames(topics, id, events); err != nil {
		return err
	}
	all, err := records.ReadEventSchemas(ctx, tx, org)
	if err != nil {
		return err
	}
	delete(all, id)
	if len(all) >= eventschema.MaxTypes {
		return errs.E(errs.Conflict, "an organisation may have %d device types with a schema; remove one first", eventschema.MaxTypes)
	}
	return nil
}

// checkEventNames refuses a type without events, and names that none of its events can have.
func checkEventNames(topics *mapping.Table, id string, events []string) error {
	if len(topics.EventFilters(id)) == 0 {
		return errs.E(errs.Conflict, "device type %q has no topics for events; give it some first, with: keepmq type set %s --events TEMPLATE", id, id)
	}
	for _, name := range events {
		if !topics.HasEvent(id, name) {
			return errs.E(errs.Invalid, "events: no topic of device type %q has an event %q; its name is the last fixed level after {device}", id, name)
		}
	}
	return nil
}
