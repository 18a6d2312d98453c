package history

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// backfillSlice is how long a backfill works before it stores its progress and yields to another.
const backfillSlice = 500 * time.Millisecond

// The states of a Backfill.
const (
	BackfillRunning = "running"
	BackfillDone    = "done"
	BackfillFailed  = "failed"
)

// A Backfill computes a channel's past for all devices of its type. Its values are stored like imported ones, and so raise no alarms.
// It fills only the times that have no value; to replace values, it empties the channel first. So any part of it can be repeated.
// For a running total, see prepareTotal.
type Backfill struct {
	Channel   string    `json:"channel"`
	Since     time.Time `json:"since"`
	Started   time.Time `json:"started"`
	State     string    `json:"state" enum:"running,done,failed"`
	Devices   int64     `json:"devices" doc:"How many are done."`
	Values    int64     `json:"values" doc:"How many it has stored. After a crash, up to a second's are not counted."`
	Gaps      int64     `json:"gaps"`
	Gap       string    `json:"gap,omitempty" doc:"The cause of the first gap."`
	Differs   int64     `json:"differs" doc:"At how many times the channel has another value already, which stays."`
	Replace   bool      `json:"replace,omitempty" doc:"It deletes each device's values first."`
	Continued int64     `json:"continued,omitempty" doc:"On how many devices a running total goes on from values that the formula has not given."`
	Skipped   int64     `json:"skipped" doc:"With replace: the devices that are left alone, because they have values from before since."`
	Days      int64     `json:"days,omitempty" doc:"How many days back it would have to go for the skipped devices."`
	Error     string    `json:"error,omitempty"`
}

// A backfillJob is a row of formula_backfill.
type backfillJob struct {
	Backfill
	After   string `json:"after,omitempty"`  // the id of the last device that is done
	Device  string `json:"device,omitempty"` // the one that is done up to From, if any
	From    int64  `json:"from,omitempty"`
	Sensors int    `json:"sensors,omitempty"` // how many of that device are done

	org    auth.OrgID
	typ    string
	values []tsdb.Reading // that are yet to be stored
}

func readBackfills(ctx context.Context, from store.Viewer, where string, args ...any) ([]backfillJob, error) {
	scan := func(job *backfillJob, row store.Scanner) error {
		var progress []byte
		if err := row.Scan(&job.org, &job.typ, &progress); err != nil {
			return err
		}
		return json.Unmarshal(progress, job)
	}
	return store.List(ctx, from, scan, `SELECT org, type, progress FROM formula_backfill WHERE `+where, args...)
}

// mayBackfill checks a permission for the type. It also checks the right to read all readings, because the counts describe those.
func (s *Service) mayBackfill(ctx context.Context, a iam.Actor, org auth.OrgID, p rbac.Permission) error {
	if err := s.Access.May(ctx, a, org, p, rbac.WholeOrg); err != nil {
		return err
	}
	return s.Access.May(ctx, a, org, rbac.EventReceive, rbac.WholeOrg)
}

// Backfills returns the latest backfill of each of a type's computed channels.
func (s *Service) Backfills(ctx context.Context, a iam.Actor, org auth.OrgID, typ string) (all []Backfill, err error) {
	if err := s.mayBackfill(ctx, a, org, rbac.TypeRead); err != nil {
		return nil, err
	}
	jobs, err := store.Read(iam.ForOrg(ctx, org), s.DB, func(tx *store.Tx) ([]backfillJob, error) {
		if _, err := records.ReadType(ctx, tx, org, typ); err != nil {
			return nil, err
		}
		return readBackfills(ctx, tx, `org = $1 AND type = $2 ORDER BY channel`, org, typ)
	})
	for _, job := range jobs {
		all = append(all, job.Backfill)
	}
	return all, err
}

// StartBackfill starts computing a channel's past from the time since. If a running backfill reaches as far back, it returns that one.
func (s *Service) StartBackfill(ctx context.Context, a iam.Actor, org auth.OrgID, typ, channel string, since time.Time, replace bool) (Backfill, error) {
	if err := s.mayBackfill(ctx, a, org, rbac.TypeWrite); err != nil {
		return Backfill{}, err
	}
	if replace {
		if err := s.mayManage(ctx, a, org); err != nil { // as for deleting a channel
			return Backfill{}, err
		}
	}
	job := backfillJob{Backfill: Backfill{Channel: channel, Replace: replace, Since: since.UTC(), Started: time.Now().UTC(), State: BackfillRunning}}
	if !since.Before(job.Started) || since.Unix() < 0 {
		return Backfill{}, errs.E(errs.Invalid, "since must be in the past, and after 1970")
	}
	ctx = iam.ForOrg(ctx, org)
	set, err := s.SettingsOf(ctx, org)
	if err != nil {
		return Backfill{}, err
	}
	// For older periods the channel may have aggregates, which must not count a value twice.
	if oldest := job.Started.AddDate(0, 0, -int(set.Keep.Raw)); since.Before(oldest) {
		job.Since = oldest
		warning.From(ctx).Add(fmt.Sprintf("single readings are kept for %d days, so only those days are computed", set.Keep.Raw))
	}
	err = s.DB.Update(ctx, func(tx *store.Tx) error {
		if _, err := compileStored(ctx, tx, org, typ, channel); err != nil {
			return err
		}
		running, err := readBackfills(ctx, tx, `org = $1 AND type = $2 AND channel = $3 AND running`, org, typ, channel)
		if err != nil {
			return err
		}
		if len(running) > 0 && !running[0].Since.After(job.Since) && running[0].Replace == job.Replace {
			job = running[0]
			return nil
		}
		progress, err := json.Marshal(job)
		if err != nil {
			return err
		}
		const q = `INSERT INTO formula_backfill (org, type, channel, started_at, running, progress) VALUES ($1, $2, $3, $4, TRUE, $5)
			ON CONFLICT (org, type, channel) DO UPDATE SET started_at = $4, running = TRUE, progress = $5`
		if err := store.Exec(ctx, tx, q, org, typ, channel, job.Started.UnixMicro(), string(progress)); err != nil {
			return err
		}
		tx.OnCommit(s.backfillDue.Notify)
		detail := map[string]any{"channel": channel, "since": job.Since.Format(time.RFC3339), "replace": job.Replace}
		return a.Record(ctx, tx, org, "history.backfill", typ, detail)
	})
	return job.Backfill, err
}

func compileStored(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, channel string) (*formula.Program, error) {
	displays, err := readDisplays(ctx, tx, org, typ)
	if err != nil {
		return nil, err
	}
	return formula.CompileOne(meaningsOf(displays), channel)
}

// runBackfills works on backfills for half of the time, until ctx ends.
func (s *Service) runBackfills(ctx context.Context) {
	background.Run(ctx, s.Log, background.Job{
		Do: s.backfillRound, AtStart: true, Every: time.Minute, Wake: s.backfillDue,
		Rest:    func(r background.Result) time.Duration { return min(r.Took, time.Minute) },
		Retry:   sleep.Backoff{Min: time.Second, Max: time.Minute},
		Failure: "history: cannot compute the past of a channel; will retry", Warn: true,
	})
}

// backfillRound gives each organisation a slice. Its backfills run in their order, since one may read another's channel.
func (s *Service) backfillRound(ctx context.Context) error {
	orgs, failed := store.Column[auth.OrgID](store.ForAll(ctx), s.DB, `SELECT DISTINCT org FROM formula_backfill WHERE running`)
	for _, org := range orgs {
		failed = errors.Join(failed, s.backfillSome(iam.ForOrg(ctx, org), org))
	}
	return failed
}

func (s *Service) backfillSome(ctx context.Context, org auth.OrgID) error {
	lock := &s.locksOf(org).backfill
	if !lock.TryLock() {
		return nil // holdBackfill wakes it
	}
	defer lock.Unlock()
	paused := s.isPaused(org)
	jobs, err := readBackfills(ctx, s.DB, `org = $1 AND running ORDER BY started_at LIMIT 1`, org)
	if err != nil || len(jobs) == 0 || paused {
		return err
	}
	job := &jobs[0]
	p, err := store.Read(ctx, s.DB, func(tx *store.Tx) (*formula.Program, error) { return compileStored(ctx, tx, org, job.typ, job.Channel) })
	if err != nil {
		return err
	}
	if p.Accumulates() {
		err = s.betweenBatches(ctx, org, func() error { return s.advance(ctx, job, p) })
	} else {
		err = s.advance(ctx, job, p)
	}
	if err != nil {
		return err
	}
	if job.State != BackfillRunning {
		s.historyChanged(org)
		job.After, job.Device = "", "" // no id may remain after its device is erased
	}
	progress, err := json.Marshal(job)
	if err != nil {
		return err
	}
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		tx.OnCommit(s.backfillDue.Notify)
		const q = `UPDATE formula_backfill SET running = $5, progress = $6 WHERE org = $1 AND type = $2 AND channel = $3 AND started_at = $4`
		return store.Exec(ctx, tx, q, org, job.typ, job.Channel, job.Started.UnixMicro(), job.State == BackfillRunning, string(progress))
	})
}

// advance computes and stores a slice of a job.
func (s *Service) advance(ctx context.Context, job *backfillJob, p *formula.Program) error {
	next, err := devices.Of(job.org, job.typ, "").Next(ctx, s.DB, records.DeviceName{Type: job.typ, ID: job.After}, 1000)
	if err != nil {
		return err
	}
	deadline := time.Now().Add(backfillSlice)
	for _, device := range next.Devices {
		done, err := s.advanceSensors(ctx, job, p, device, deadline)
		if err != nil {
			return err
		}
		if done {
			job.After = device.ID
			job.Devices++
		}
		if !done || time.Now().After(deadline) {
			return s.storeBackfilled(ctx, job)
		}
	}
	if next.Done && job.State == BackfillRunning {
		job.State = BackfillDone
	}
	return s.storeBackfilled(ctx, job)
}

// advanceSensors works on each of a device's sensors in turn, until a deadline.
func (s *Service) advanceSensors(ctx context.Context, job *backfillJob, p *formula.Program, device records.DeviceName, deadline time.Time) (bool, error) {
	labelled, err := s.labelledOf(ctx, job.org, device.String())
	if err != nil {
		return false, err
	}
	if job.Device != device.ID {
		job.Sensors = 0
	}
	all := p.ForSensors(labelled)
	for begins := job.Device != device.ID; job.Sensors < len(all); begins = true {
		done, err := s.advanceDevice(ctx, job, all[job.Sensors], device, begins, deadline)
		if err != nil || !done {
			return false, err
		}
		job.Sensors++
	}
	return true, nil
}

// advanceDevice works on one sensor of a device until a deadline. A running total is done in one go, because the recorder continues it afterwards.
func (s *Service) advanceDevice(
	ctx context.Context, job *backfillJob, p *formula.Program, device records.DeviceName, begins bool, deadline time.Time,
) (bool, error) {
	if begins {
		job.Device, job.From = device.ID, job.Since.UnixMilli()
	}
	if begins && (job.Replace || p.Accumulates()) { // these delete values
		name := tsdb.Name{Source: device.String(), Channel: p.Channels[0]}
		until, err := s.expiredUntil(ctx, job.org, name, tsdb.Span{From: job.From, To: afterAllReadings()})
		if err != nil {
			return false, err
		}
		job.From = max(job.From, until)
	}
	if begins && !job.Replace && p.Accumulates() {
		if err := s.prepareTotal(ctx, job, p, device.String()); err != nil {
			return false, err
		}
	}
	x, err := s.newReplay(ctx, job.org, device.String(), p, job.From, afterAllReadings())
	if err != nil {
		return false, err
	}
	if !p.Accumulates() { // not for a running total, whose deleted values must all be recomputed
		x.suspectFailures()
	}
	if begins && job.Replace {
		days, err := x.emptyChannel(ctx)
		if err != nil || days > 0 {
			job.Skipped++
			job.Days = max(job.Days, days)
			return true, err
		}
	}
	for job.State == BackfillRunning {
		if err := x.next(ctx, job.add); err != nil {
			return false, err
		}
		job.From = x.from
		if len(job.values) >= batchReadings {
			if err := s.storeBackfilled(ctx, job); err != nil {
				return false, err
			}
		}
		if x.from >= x.to || time.Now().After(deadline) && !p.Accumulates() {
			break
		}
	}
	return x.from >= x.to && job.State == BackfillRunning, nil
}

// emptyChannel deletes the computed channel, unless it has values from before the replay, which could not be computed again.
// In that case it returns a number of days that reaches back beyond the oldest.
func (x *replay) emptyChannel(ctx context.Context) (days int64, err error) {
	older, exists, err := x.earlierDays(ctx)
	if err != nil || !exists {
		return 0, err
	}
	firstDay := x.from - x.from%dayMillis
	if len(older) > 0 {
		firstDay = older[0].Time
	}
	if len(older) > 0 || x.device.Latest[0].Exists {
		return max(time.Now().UnixMilli()-firstDay, 0)/dayMillis + 1, nil
	}
	return 0, x.s.Store.Delete(ctx, x.org, tsdb.Name{Source: x.source, Channel: x.program.Channels[0]})
}

// add processes one result of a replay.
func (job *backfillJob) add(at tsdb.Reading, result formula.Result, stored []tsdb.Point) {
	switch {
	case hasResult(stored, result), result.Gap != nil && result.Gap.Cause == formula.Waiting:
	case len(stored) > 0:
		job.Differs++
	case result.Gap == nil:
		job.values = append(job.values, computedReading(at, result))
	case !result.Gap.Expected:
		job.addGaps(1, result.Gap)
	}
}

// addGaps counts some gaps, and keeps the reason of the job's first.
func (job *backfillJob) addGaps(n int64, first *formula.Gap) {
	job.Gaps += n
	switch {
	case n == 0 || job.Gap != "":
	case first.Cause == formula.Failed:
		job.Gap = "the formula has failed" // its error may quote a reading, which must not remain after an erasure
	default:
		job.Gap = first.Error()
	}
}

// hasResult reports whether a result is a value, and among the stored ones.
func hasResult(stored []tsdb.Point, result formula.Result) bool {
	return indexOfResult(stored, result) >= 0
}

func indexOfResult(stored []tsdb.Point, result formula.Result) int {
	return slices.IndexFunc(stored, func(p tsdb.Point) bool {
		return result.Gap == nil && p.Sum == result.Number && reading.WithoutSpelling(p.Sum, p.Residue) == result.Residue && p.Text == result.Text
	})
}

func (s *Service) storeBackfilled(ctx context.Context, job *backfillJob) error {
	values := job.values
	job.values = nil
	if len(values) == 0 {
		return nil
	}
	outcomes, err := s.Store.Append(ctx, job.org, values, nil)
	s.announce(job.org, values)
	for i, outcome := range outcomes {
		switch {
		case outcome.Kept():
			job.Values++
		case outcome == tsdb.OverQuota || outcome == tsdb.NoChannel:
			p, _ := problemOf(&values[i], outcome)
			job.State, job.Error = BackfillFailed, p.Text
		default:
			job.Differs++
		}
	}
	return err
}
