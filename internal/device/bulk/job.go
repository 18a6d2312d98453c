package bulk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/fleetwalk"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The bounds of jobs.
const (
	MaxNamed    = 1000 // devices of one job that are named one by one
	maxRunning  = 10   // jobs of an organisation at a time
	maxFailures = 1000 // of one job that are kept
	keepJobs    = 30 * 24 * time.Hour
)

// The states of a job.
const (
	Running   = "running"
	Done      = "done" // with each device, as far as it could be
	Cancelled = "cancelled"
	Stopped   = "stopped" // whoever began it may not go on, or the devices are not to be found
)

// A NewJob is one thing to do with many devices.
type NewJob struct {
	Action  Action
	Devices []records.DeviceName // with these; none: with all that Filter finds
	Filter  Filter
}

// A Job is one thing that is done with many devices.
type Job struct {
	NewJob
	Org            auth.OrgID
	ID             string
	Maker          auth.Principal
	Created, Ended time.Time // Ended is zero while it runs
	State          string
	Problem        string // why it was stopped
	Total          int64  // devices; 0: not known
	Done, Failed   int64  // of them

	by         iam.Actor
	position   string
	bySelector bool
	baseline   fleetwalk.Baseline
	newer      int64 // see storedFilter
	foundNone  bool  // known only to Begin
}

// Note returns what its maker should know about a job that has fewer devices than expected, and otherwise "".
func (j Job) Note() string {
	var notes []string
	if missed := j.Total - j.Done - j.Failed; j.State == Done && missed > 0 {
		notes = append(notes, fmt.Sprintf("%d of its %d devices were gone, or no longer matched, when their turn came", missed, j.Total))
	}
	if j.newer > 0 {
		notes = append(notes, fmt.Sprintf("it has left out matching devices that were created after it began (%d)", j.newer))
	}
	if len(notes) > 0 {
		return strings.Join(notes, "; ")
	}
	if j.foundNone || j.State == Done && j.Done+j.Failed == 0 {
		return "no device matches, so nothing is done; try the choice with keepmq device list"
	}
	return ""
}

// A Failure is a device with which it could not be done, and why.
type Failure struct {
	Device  records.DeviceName
	Message string
}

const jobColumns = `org, id, action, filter, devices, actor, created_at, ended_at, state, problem, position, total, done, failed`

func (j *Job) scan(row store.Scanner) error {
	var action, filter, devices, actor string
	err := row.Scan(&j.Org, &j.ID, &action, sealed.JobFilter.Into(&filter, &j.Org, &j.ID), &devices, &actor, store.UnixTime(&j.Created),
		store.Time(&j.Ended), &j.State, &j.Problem, &j.position, &j.Total, &j.Done, &j.Failed)
	if err != nil {
		return err
	}
	for line := range strings.Lines(devices) {
		typ, id, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		j.Devices = append(j.Devices, records.DeviceName{Type: typ, ID: id})
	}
	var stored storedFilter
	err = errors.Join(json.Unmarshal([]byte(action), &j.Action), json.Unmarshal([]byte(filter), &stored), json.Unmarshal([]byte(actor), &j.by))
	j.Filter, j.bySelector, j.baseline = stored.Filter, stored.BySelector, stored.Baseline
	j.newer = stored.Newer
	j.Maker = j.by.Principal
	return err
}

func (n *NewJob) check() error {
	n.Devices = slices.Clone(n.Devices)
	slices.SortFunc(n.Devices, compare)
	n.Devices = slices.Compact(n.Devices)
	if len(n.Devices) > MaxNamed {
		return errs.E(errs.Invalid, "devices must be at most %d, are %d; for more, choose by a filter", MaxNamed, len(n.Devices))
	}
	for _, d := range n.Devices {
		if err := errors.Join(auth.CheckName("device type", d.Type), auth.CheckDeviceID("device id", d.ID)); err != nil {
			return errs.E(errs.Invalid, "devices must be named by type and id")
		}
	}
	if n.Filter.Where != "" && len(n.Devices) > 0 {
		return errs.E(errs.Invalid, "give devices or where, not both")
	}
	if n.Filter.Where != "" && strings.TrimSpace(n.Filter.Where) == "" {
		return errs.E(errs.Invalid, "where is blank; give a condition, or leave it out")
	}
	if n.Filter.Search != "" && !inventory.HasTerms(n.Filter.Search) {
		return errs.E(errs.Invalid, "search has no word, and would find every device; give one, or leave it out")
	}
	if err := n.Filter.check(); err != nil {
		return err
	}
	return n.Action.check()
}

// Begin begins a job in the name of a. It returns when that is kept; the job is done then,
// whether or not a waits for it.
func (s *Service) Begin(ctx context.Context, a iam.Actor, org auth.OrgID, n NewJob) (Job, error) {
	created := s.Now().UTC().Truncate(time.Microsecond) // before the count, so that the job takes no newer device than it has counted
	chosen, err := s.prepare(ctx, a, org, &n)
	if err != nil {
		return Job{}, err
	}
	id := uuid.NewV7()
	j := Job{NewJob: n, Org: org, ID: id.String(), Maker: a.Principal, Created: created, State: Running}
	if !chosen.More {
		j.Total = chosen.Count
	}
	// What it may do follows from who it is. The session may end; the job goes on.
	j.by = iam.Actor{Principal: a.Principal, Address: a.Address, RequestID: j.ID, Verified: a.Verified, Provider: a.Provider, Within: a.Within}
	j.baseline, err = s.baselineOf(ctx, j)
	if err != nil {
		return Job{}, outage.Wrap(err)
	}
	j.foundNone = chosen.Count == 0
	used, err := s.usedAmongDeleted(ctx, a, org, n)
	if err != nil {
		return Job{}, err
	}
	err = s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		if err := s.Access.WarnOfDependents(ctx, tx, a, devices.Removal(org, used...)); err != nil {
			return err
		}
		return s.insert(ctx, tx, a, j)
	})
	if err != nil {
		return Job{}, outage.Wrap(err)
	}
	s.wake.Notify()
	return j, nil
}

// checkGroup refuses a job that adds to a group which takes no devices, or none from a. A missing group is left to each device's failure.
func (s *Service) checkGroup(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	if id == "" {
		return nil
	}
	if err := s.Access.May(ctx, a, org, rbac.GroupWrite, rbac.Group(id)); err != nil {
		return err
	}
	g, err := s.Devices.Group(ctx, a, org, id)
	if code := errs.CodeOf(err); code == errs.NotFound || code == errs.Denied {
		return nil
	}
	if err != nil {
		return err
	}
	return g.CheckManual()
}

func (s *Service) insert(ctx context.Context, tx *store.Tx, a iam.Actor, j Job) error {
	const prune = `DELETE FROM device_job WHERE org = $1 AND ended_at <> 0 AND ended_at < $2`
	if _, err := tx.ExecContext(ctx, prune, j.Org, j.Created.Add(-keepJobs).UnixMicro()); err != nil {
		return fmt.Errorf("delete old jobs: %w", err)
	}
	var running int
	if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM device_job WHERE org = $1 AND state = 'running'`, j.Org).Scan(&running); err != nil {
		return fmt.Errorf("count jobs: %w", err)
	}
	if running >= maxRunning {
		return errs.E(errs.Exhausted, "%d jobs are running; wait until one is done, or cancel one", running)
	}
	action, err := json.Marshal(j.Action)
	if err != nil {
		return fmt.Errorf("encode action: %w", err)
	}
	filter, err := json.Marshal(storedFilter{Filter: j.Filter, BySelector: j.fitsSelector(), Baseline: j.baseline})
	if err != nil {
		return fmt.Errorf("encode filter: %w", err)
	}
	actor, err := json.Marshal(j.by)
	if err != nil {
		return fmt.Errorf("encode actor: %w", err)
	}
	names := make([]string, len(j.Devices))
	for i, d := range j.Devices {
		names[i] = d.Type + ":" + d.ID
	}
	const q = `INSERT INTO device_job (org, id, action, filter, devices, maker, actor, created_at, state, total) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)`
	err = sealed.Exec(ctx, tx, q, j.Org, j.ID, string(action), sealed.JobFilter.Arg(string(filter), j.Org, j.ID), strings.Join(names, "\n"),
		j.Maker.String(), string(actor), j.Created.UnixMicro(), j.State, j.Total)
	if err != nil {
		return fmt.Errorf("insert job: %w", err)
	}
	detail := map[string]any{"action": string(action), "filter": string(filter), "devices": len(j.Devices)}
	return a.Record(ctx, tx, j.Org, "devices.change", j.ID, detail)
}

func noJob(id string) error {
	return errs.E(errs.NotFound, "there is no job %q, or it ended more than 30 days ago", id)
}

// Jobs lists the jobs of an organisation, the latest first. before is the id of the last of
// the page before, or "". Who reaches some devices only sees what they have begun
// themselves: others' jobs name other devices.
func (s *Service) Jobs(ctx context.Context, a iam.Actor, org auth.OrgID, before string, limit int) (all []Job, err error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	if before == "" {
		before = "~" // behind every id
	}
	by := ""
	if reach.All() != nil {
		by = a.Principal.String()
	}
	const q = `SELECT ` + jobColumns + ` FROM device_job WHERE org = $1 AND id < $2 AND ($3 = '' OR maker = $3) ORDER BY id DESC LIMIT $4`
	all, err = sealed.List(ctx, s.DB, (*Job).scan, q, org, before, by, min(max(limit, 1), maxPage))
	return all, outage.Wrap(err)
}

// Job returns a job, with the devices with which it could not be done: the first of them,
// by name.
func (s *Service) Job(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (j Job, failures []Failure, err error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil {
		return j, nil, err
	}
	err = s.DB.View(store.ForOrg(ctx, string(org)), func(tx *store.Tx) (err error) {
		if j, err = readJob(ctx, tx, org, id); err == nil && reach.All() != nil && j.Maker != a.Principal {
			err = noJob(id)
		}
		if err != nil {
			return err
		}
		failures, err = store.List(ctx, tx, (*Failure).scan,
			`SELECT type, device, message FROM device_job_failure WHERE org = $1 AND job = $2 ORDER BY type, device`, org, id)
		return err
	})
	return j, failures, outage.Wrap(err)
}

func readJob(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (j Job, err error) {
	err = j.scan(sealed.QueryRow(ctx, tx, `SELECT `+jobColumns+` FROM device_job WHERE org = $1 AND id = $2`, org, id))
	return j, store.NoRow(err, noJob(id))
}

// Cancel ends a job: with devices that it has not come to, nothing is done.
func (s *Service) Cancel(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	j, _, err := s.Job(ctx, a, org, id)
	if err != nil {
		return err
	}
	if err := s.Access.May(ctx, a, org, j.Action.needs(), rbac.SomeDevices); err != nil {
		return err
	}
	return outage.Wrap(s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		n, err := store.Affected(ctx, tx, `UPDATE device_job SET state = $3, ended_at = $4 WHERE org = $1 AND id = $2 AND state = 'running'`,
			org, id, Cancelled, s.Now().UnixMicro())
		if err != nil || n == 0 {
			return errs.While("cancel job", err)
		}
		return a.Record(ctx, tx, j.Org, "devices.cancel", j.ID, nil)
	}))
}

func (f *Failure) scan(row store.Scanner) error {
	return row.Scan(&f.Device.Type, &f.Device.ID, &f.Message)
}

// outage is what callers see when the store fails.
const outage errs.Outage = "device jobs are unavailable; try again"
