package alarm

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/keepmq/keepmq/internal/alert"
	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/clip"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/permission"
	"github.com/keepmq/keepmq/internal/registry"
	"github.com/keepmq/keepmq/internal/store"
)

const maxRules = 500 // of an organisation

// Rules returns an organisation's rules by name. A caller who is limited to resource
// groups gets those that apply to the devices in them.
func (s *Service) Rules(ctx context.Context, a registry.Actor, org auth.OrgID) ([]Rule, error) {
	ctx, reach, err := s.Registry.Reach(ctx, a, org, permission.AlertRead)
	if err != nil {
		return nil, err
	}
	all, err := s.rules(ctx, org)
	if err != nil {
		return nil, err
	}
	return s.rulesWithinReach(ctx, org, reach, all)
}

func (s *Service) rules(ctx context.Context, org auth.OrgID) (all []Rule, err error) {
	err = s.DB.View(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		texts, err := store.Column[[]byte](ctx, tx, `SELECT definition FROM alarm_rule WHERE org = $1 ORDER BY name`, org)
		all = make([]Rule, len(texts))
		for i, text := range texts {
			err = cmp.Or(err, json.Unmarshal(text, &all[i]))
		}
		return err
	})
	return all, err
}

// Create adds a rule. Alarms quote readings, so the caller must be allowed to read all of them.
func (s *Service) Create(ctx context.Context, a registry.Actor, org auth.OrgID, r Rule) (Rule, error) {
	if err := s.Registry.MayAlert(ctx, a, org, permission.AlertWrite); err != nil {
		return r, err
	}
	reader, err := s.History.Reader(ctx, a, org)
	if err != nil {
		return r, err
	}
	r.Severity, r.Created = cmp.Or(r.Severity, alert.Medium), time.Now().UTC()
	if err = cmp.Or(reader.All(), r.check()); err == nil && r.Source != "" {
		r.Source, err = reader.Source(ctx, r.Source)
	}
	if err != nil {
		return r, err
	}
	if !reader.Enabled {
		return r, errs.E(errs.Conflict, "alarms watch the history, which is off in this organisation; run keepmq history enable first")
	}
	text, err := json.Marshal(r)
	if err != nil {
		return r, err
	}
	return r, s.changeRules(ctx, org, func(tx *store.Tx) error {
		var n int
		if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM alarm_rule WHERE org = $1`, org).Scan(&n); err != nil || n >= maxRules {
			return cmp.Or(err, errs.E(errs.Conflict, "an organisation may have %d alarm rules; one without a device covers all devices", maxRules))
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO alarm_rule (org, name, definition) VALUES ($1, $2, $3)`, org, r.Name, string(text))
		if store.IsUnique(err) {
			return errs.E(errs.Conflict, "an alarm rule %s exists; delete it or choose another name", clip.Quote(r.Name))
		} else if err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "alarm.create", r.Name, map[string]any{"condition": r.Condition(), "device": r.Source, "severity": string(r.Severity)})
	})
}

// Delete removes a rule, and clears its standing alarms.
func (s *Service) Delete(ctx context.Context, a registry.Actor, org auth.OrgID, name string) error {
	if err := s.Registry.MayAlert(ctx, a, org, permission.AlertWrite); err != nil {
		return err
	}
	missing := errs.E(errs.NotFound, "alarm rule %s not found; keepmq alarm rules shows them", clip.Quote(clip.Chars(name, 80)))
	if name != clip.Bytes(name, len(name)) { // no store can hold it
		return missing
	}
	return s.changeRules(ctx, org, func(tx *store.Tx) error {
		gone, err := store.Column[string](ctx, tx, `DELETE FROM alarm_rule WHERE org = $1 AND name = $2 RETURNING name`, org, name)
		if err != nil || len(gone) == 0 {
			return cmp.Or(err, missing)
		}
		if err := s.clear(ctx, tx, org, 0, `rule = $4`, name); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "alarm.delete", name, nil)
	})
}

// changeRules runs a change while no reading is judged, and has the rules read again.
func (s *Service) changeRules(ctx context.Context, org auth.OrgID, change func(*store.Tx) error) error {
	b := s.board(org)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.loaded = false
	return s.DB.Update(store.ForOrg(ctx, string(org)), change)
}
