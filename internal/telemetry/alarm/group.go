package alarm

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// This file binds a rule to its group and to the devices that it names, as records.GroupIsGone and records.ReusedSince describe.

// groupIsGone reports whether the group that r is bound to was deleted.
func (r *Rule) groupIsGone(ctx context.Context, from store.Viewer, org auth.OrgID) (bool, error) {
	if r.Group == "" || r.GroupCreated == 0 {
		return false, nil
	}
	ctx = store.ForOrg(ctx, string(org))
	return store.Read(ctx, from, func(tx *store.Tx) (bool, error) { return records.GroupIsGone(ctx, tx, org, r.Group, r.GroupCreated) })
}

func (r *Rule) goneGroupWarning() string {
	return fmt.Sprintf("its group %s was deleted, so it watches nothing; give it another, or save it unchanged to use a new group of that name",
		safetext.Quote(r.Group))
}

// namedDevices returns the devices that r names, each as TYPE:ID or ID.
func (r *Rule) namedDevices() []string {
	if strings.Contains(r.Source, ":") { // otherwise it is a topic
		return []string{r.Source}
	}
	return resource.DevicesInCondition(r.Where)
}

func (r *Rule) namesDevice(source string) bool {
	return r.Source == source || slices.Contains(r.namedDevices(), records.SplitName(source).ID)
}

// bindDevices binds r to the devices that have the ids now. The time is that of the registry, which stamps deletions.
func (r *Rule) bindDevices() { r.DevicesChosen, r.Reused = time.Now().UTC(), nil }

func (r *Rule) readReused(ctx context.Context, tx *store.Tx, org auth.OrgID) (err error) {
	if !r.DevicesChosen.IsZero() {
		r.Reused, err = records.ReusedSince(ctx, tx, org, r.DevicesChosen, r.namedDevices())
	}
	return err
}

// scopeProblem returns a warning if the rule's group or one of its devices is gone, or its type does not exist.
func (s *Service) scopeProblem(ctx context.Context, org auth.OrgID, r Rule) (string, error) {
	if len(r.Reused) > 0 {
		return fmt.Sprintf("the device %s was deleted, and it does not watch the new one with that id; save it unchanged to watch that",
			strings.Join(r.Reused, ", ")), nil
	}
	if isGone, err := r.groupIsGone(ctx, store.Assuming(s.DB), org); err != nil || isGone {
		return r.goneGroupWarning(), err
	}
	return s.missingScope(ctx, org, r)
}

// bindGroup binds r to the group that has its name now. If there is none, r stays without devices.
func (r *Rule) bindGroup(ctx context.Context, from store.Viewer, org auth.OrgID) error {
	r.GroupCreated = 0
	if r.Group == "" {
		return nil
	}
	ctx = store.ForOrg(ctx, string(org))
	created, err := store.Read(ctx, from, func(tx *store.Tx) (int64, error) { return records.GroupCreated(ctx, tx, org, r.Group) })
	r.GroupCreated = cmp.Or(created, records.GoneBeforeBinding)
	return err
}

// bindEdited binds an edited rule anew if the edit names another group or other devices, or changes nothing. before is the JSON of old.
func (s *Service) bindEdited(ctx context.Context, org auth.OrgID, r *Rule, old Rule, before []byte) error {
	r.GroupCreated, r.DevicesChosen, r.Reused = old.GroupCreated, old.DevicesChosen, old.Reused
	same := *r
	same.Changed = old.Changed
	after, err := json.Marshal(same)
	if err != nil {
		return err
	}
	isUnchanged := bytes.Equal(before, after)
	if isUnchanged || !slices.Equal(r.namedDevices(), old.namedDevices()) {
		r.bindDevices()
	}
	if r.Group == old.Group && !isUnchanged {
		return nil
	}
	return r.bindGroup(ctx, store.Assuming(s.DB), org)
}

func (r *Rule) stoppedAlert(org auth.OrgID) alert.Alert {
	summary := fmt.Sprintf("The alarm rule %s watches nothing, because its group %s was deleted.", safetext.Quote(r.Name), safetext.Quote(r.Group))
	if len(r.Reused) > 0 {
		summary = fmt.Sprintf("The alarm rule %s names a deleted device, and does not watch the new one with its id.", safetext.Quote(r.Name))
	}
	return alert.Alert{Org: org, Rule: "rule.stopped", Subject: r.Name, Summary: summary}
}

// followGroup raises an alert when a rule's group or device is gone, and resolves it if a restore brings that back.
func (s *Service) followGroup(ctx context.Context, b *board, r *running) error {
	if r.isPart() {
		return nil
	}
	isGone, err := r.groupIsGone(ctx, s.DB, b.org)
	isGone = isGone || len(r.Reused) > 0
	if err != nil || isGone == r.stopped {
		return err
	}
	state := alert.Resolved
	if isGone {
		state = alert.Open
	}
	return s.withRule(ctx, b, r, func() error {
		if err := s.DB.Update(ctx, func(tx *store.Tx) error { return s.Alerts.Follow(ctx, tx, r.stoppedAlert(b.org), state) }); err != nil {
			return err
		}
		r.stopped = isGone
		return nil
	})
}

// resolveStopped resolves the alert of a rule that tx deletes, or binds anew.
func (s *Service) resolveStopped(ctx context.Context, tx *store.Tx, org auth.OrgID, old Rule) error {
	if old.Group == "" && len(old.Reused) == 0 {
		return nil
	}
	return s.Alerts.Follow(ctx, tx, old.stoppedAlert(org), alert.Resolved)
}

// ConvertGroups binds the rules from before stored format 20 to the groups and the devices that they watch now.
func ConvertGroups(ctx context.Context, db store.DB) error {
	type row struct {
		org        auth.OrgID
		definition string
	}
	const q = `SELECT org, definition FROM alarm_rule WHERE definition NOT LIKE '%"devices_chosen":%'
		OR definition LIKE '%"group":%' AND definition NOT LIKE '%"group_created":%'`
	all, err := store.Collect(ctx, db, func(x *row) []any { return []any{&x.org, &x.definition} }, q)
	if err != nil {
		return err
	}
	for _, x := range all {
		var r Rule
		if json.Unmarshal([]byte(x.definition), &r) != nil {
			continue // readRules reports it
		}
		if r.DevicesChosen.IsZero() {
			r.bindDevices()
		}
		if r.GroupCreated == 0 {
			if err := r.bindGroup(ctx, db, x.org); err != nil {
				return err
			}
		}
		text, err := json.Marshal(r)
		if err != nil {
			return err
		}
		const update = `UPDATE alarm_rule SET definition = $4 WHERE org = $1 AND name = $2 AND definition = $3`
		if err := db.Update(ctx, func(tx *store.Tx) error {
			return store.Exec(ctx, tx, update, x.org, r.Name, x.definition, string(text))
		}); err != nil {
			return err
		}
	}
	return nil
}
