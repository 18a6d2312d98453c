package alarm

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// maxSingles is after how many changes with an alert of their own a transaction ends, so that it delays no revocation.
const maxSingles = 50

var self = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: auth.AlarmService}}

// apply stores changes. The caller holds the board's lock.
func (s *Service) apply(ctx context.Context, org auth.OrgID, changes []change) error {
	for i := range changes {
		changes[i].at = s.stamp()
	}
	s.addDisplays(ctx, org, changes)
	batches := batchesOf(changes, s.batch)
	for len(batches) > 0 {
		var done int
		var rest []change // of the last batch that was done
		err := s.DB.Update(ctx, func(tx *store.Tx) (err error) {
			tx.OnCommit(s.wake)
			done, rest = 0, nil
			for rows := 0; done < len(batches) && rows < maxSingles; done++ {
				batch := batches[done]
				if batch[0].firing {
					err = s.raiseBatch(ctx, tx, org, batch)
				} else {
					rest, err = s.clearBatch(ctx, tx, org, batch)
				}
				if err != nil {
					return err
				}
				rows += len(batch)
			}
			return nil
		})
		if err != nil {
			return err
		}
		if len(rest) > 0 {
			done--
			batches[done] = rest
		}
		batches = batches[done:]
	}
	return nil
}

// batchesOf sorts changes into batches with one rule, direction and reason each. The changes of
// one rule and source go into different batches, in their order.
func batchesOf(changes []change, size int) (batches [][]change) {
	type kind struct {
		rule   *running
		firing bool
		reason string
	}
	type subject struct {
		rule   *running
		source string
	}
	open := map[kind][]int{}      // the batches with room, in order
	earliest := map[subject]int{} // the first batch that may take the next change
	for _, c := range changes {
		k, about := kind{c.rule, c.firing, c.reason}, subject{c.rule, c.source}
		n, _ := slices.BinarySearch(open[k], earliest[about])
		if n == len(open[k]) {
			open[k] = append(open[k], len(batches))
			batches = append(batches, nil)
		}
		i := open[k][n]
		batches[i] = append(batches[i], c)
		earliest[about] = i + 1
		if len(batches[i]) == size {
			open[k] = slices.Delete(open[k], n, n+1)
		}
	}
	return batches
}

func sourcesOf(changes []change) []string {
	sources := make([]string, len(changes))
	for i, c := range changes {
		sources[i] = c.source
	}
	return sources
}

func (s *Service) raiseBatch(ctx context.Context, tx *store.Tx, org auth.OrgID, batch []change) error {
	batch, err := s.board(org).stillApplying(ctx, tx, batch)
	if err != nil || len(batch) == 0 {
		return err
	}
	r := batch[0].rule
	tx.Announce(store.Change{Org: string(org), Kind: store.Alarms})
	tx.OnCommit(func() { s.board(org).standing.note(r.Name, sourcesOf(batch), true) })
	grouped, err := s.inStorm(ctx, tx, org, batch)
	if err != nil {
		return err
	}
	if grouped {
		return s.raiseGrouped(ctx, tx, org, batch)
	}
	for _, c := range batch {
		r.recent[c.source] = s.now()
		if err := s.ring(ctx, tx, org, c); err != nil {
			return err
		}
	}
	return nil
}

// clearBatch clears the grouped alarms of a batch, and up to maxSingles others. It returns the rest.
func (s *Service) clearBatch(ctx context.Context, tx *store.Tx, org auth.OrgID, batch []change) (rest []change, err error) {
	singles, err := s.clearGrouped(ctx, tx, org, batch)
	if err != nil {
		return nil, err
	}
	n := min(len(singles), maxSingles)
	for _, c := range singles[:n] {
		if err := s.clear(ctx, tx, org, &c.rule.Rule, c); err != nil {
			return nil, err
		}
	}
	return singles[n:], nil
}

// stillApplying checks what the board learns only with a delay: that a device is still among the rule's
// members, that it was not erased or replaced while its reading was judged and, unless it has just sent an
// event, that it has not been deleted. It returns the changes that pass.
func (b *board) stillApplying(ctx context.Context, tx *store.Tx, batch []change) ([]change, error) {
	r := batch[0].rule
	types, err := records.TypeIDs(ctx, tx, b.org)
	if err != nil {
		return nil, err
	}
	var profile string
	if err := tx.QueryRowContext(ctx, `SELECT profile`+records.FromOrg, b.org).Scan(&profile); err != nil {
		return nil, err
	}
	exempt := func(c change) bool {
		name := records.SplitName(c.source)
		isTopic := profile != records.ProfileIoT2 && (!slices.Contains(types, name.Type) || auth.CheckDeviceID("device", name.ID) != nil)
		return !r.hasMembers() && (c.byEvent || isTopic)
	}
	members, err := r.membersAmong(ctx, tx, b.org, sourcesOf(slices.DeleteFunc(slices.Clone(batch), exempt)))
	if err != nil {
		return nil, err
	}
	lineages, err := readLineages(ctx, tx, b.org, sourcesOf(batch))
	if err != nil {
		return nil, err
	}
	kept := make([]change, 0, len(batch))
	for _, c := range batch {
		var t records.Tombstone
		if c.reading != nil {
			t, _ = lineages[c.source].At(c.reading.Arrived)
		}
		if !t.Erased && t.Reused == 0 && (exempt(c) || members.Has(c.source)) {
			kept = append(kept, c)
			continue
		}
		r.drop(nil, c.source, "") // the watch must not believe in an alarm that was never stored
		if r.hasMembers() {
			r.recheck = append(r.recheck, c.source)
		}
	}
	return kept, nil
}

func readLineages(ctx context.Context, tx *store.Tx, org auth.OrgID, sources []string) (map[string]records.Lineage, error) {
	lineages := map[string]records.Lineage{}
	for some := range slices.Chunk(sources, rowsAtOnce) {
		q := iam.Statement{Args: []any{org}}
		rest := `AND ` + q.In("source", some) + ` ORDER BY source, deleted_at`
		all, err := records.ReadTombstones(ctx, tx, rest, q.Args...)
		if err != nil {
			return nil, err
		}
		for _, t := range all {
			lineages[t.Source] = append(lineages[t.Source], t)
		}
	}
	return lineages, nil
}

// notice returns what notifications say about a, which x raised or cleared unless it is nil.
func (a Alarm) notice(channel, condition string, x *tsdb.Reading) alert.AlarmNotice {
	n := alert.AlarmNotice{ID: a.ID, Rule: a.Rule, Device: a.Source, Channel: channel, Condition: condition, Reason: a.Reason}
	if x != nil && x.Text != "" {
		n.Text = reading.PlainText(x.Text)
	} else if x != nil {
		n.Value = json.Number(reading.FormatNumber(x.Value, x.Residue))
	}
	return n
}

func (s *Service) ring(ctx context.Context, tx *store.Tx, org auth.OrgID, c change) error {
	r := c.rule
	a := Alarm{ID: strings.ToLower(rand.Text()[:10]), Rule: r.Name, Source: c.source}
	n := a.notice(r.Channel, r.PublicCondition(), c.reading)
	labelNotice(&n, &r.Rule, c.display)
	notified, err := s.Alerts.AlarmRaised(ctx, tx, org, r.Severity, n) // which puts it on the audit record
	if err != nil {
		return err
	}
	tx.OnCommit(s.wake)
	const q = `INSERT INTO alarm (org, id, rule, source, severity, summary, state, raised_at, reading_at, notified) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)`
	summary := sealed.AlarmSummary.Arg(n.Summary(), org, a.ID)
	return sealed.Exec(ctx, tx, q, org, a.ID, a.Rule, a.Source, string(r.Severity), summary, Active, c.at, c.heard*1000, notified)
}

// stamp returns the time in microseconds, later than any before, so that the alarms of one
// upload keep their order.
func (s *Service) stamp() int64 {
	for {
		last := s.stamped.Load()
		next := s.now().UnixMicro()
		if next <= last && last-next < 1e6 { // unless the clock was set back
			next = last + 1
		}
		if s.stamped.CompareAndSwap(last, next) {
			return next
		}
	}
}

// clear ends the firing alarm of a rule for c's source.
func (s *Service) clear(ctx context.Context, tx *store.Tx, org auth.OrgID, r *Rule, c change) error {
	const where = `org = $1 AND rule = $2 AND cleared_at = 0 AND source = $6`
	args := []any{org, r.Name, cmp.Or(c.at, s.stamp()), c.heard * 1000, c.reason, c.source}
	tx.Announce(store.Change{Org: string(org), Kind: store.Alarms})
	tx.OnCommit(func() { s.board(org).standing.note(r.Name, []string{c.source}, false) })
	all, err := queryAlarms(ctx, tx, `UPDATE alarm SET state = 'cleared', cleared_at = $3, reading_at = $4, reason = $5 WHERE `+where+` RETURNING `+columns, args...)
	if err != nil {
		return err
	}
	tx.OnCommit(s.wake)
	for _, a := range all {
		n := a.notice(r.Channel, alert.ConditionOf(a.Summary), c.reading)
		labelNotice(&n, r, c.display)
		if err := s.Alerts.AlarmCleared(ctx, tx, org, alert.Severity(a.Severity), n, a.notified); err != nil {
			return err
		}
		detail := map[string]any{"rule": a.Rule}
		if c.reason != "" {
			detail["reason"] = c.reason
		}
		if err := self.Record(ctx, tx, org, "alarm.clear", a.ID, detail); err != nil {
			return err
		}
	}
	return nil
}
