package command

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// nextJob stands for the id of the job that a device is to work on.
const nextJob = "$next"

// isPendingJob selects the jobs of the device $4:$5 that are queued or in progress. Its arguments are waitingArgs.
const isPendingJob = ` org = $1 AND type = $4 AND device = $5 AND job_version > 0 AND created_at > $3 AND ` + cancelledAt + ` = 0
	AND (status = 'queued' AND expires_at > $2 OR status = 'delivered' AND (reply_due = 0 OR reply_due > $2)) `

var errNoJob = &jobError{code: "ResourceNotFound", message: "the thing has no such job"}

// pendingJobs returns a device's first jobs: those in progress, then the queued ones. While the sender
// of the next job has lost the right to send it, that job is cancelled.
func (s *Service) pendingJobs(ctx context.Context, d downlink.Device, limit int) ([]row, error) {
	for {
		rows, err := store.Read(ctx, s.cfg.DB, func(tx *store.Tx) ([]row, error) {
			return s.readRows(ctx, tx, isPendingJob+`ORDER BY status = 'queued', seq LIMIT $6`, s.waitingArgs(d.Org, d.Type, d.ID, limit)...)
		})
		rows = slices.DeleteFunc(rows, func(r row) bool { return !r.Pending() }) // it has ended just now
		if err != nil || len(rows) == 0 {
			return nil, err
		}
		cancelled, err := s.cancelIfRevoked(ctx, rows[0])
		if err != nil || !cancelled {
			return rows, err
		}
	}
}

func (s *Service) cancelIfRevoked(ctx context.Context, r row) (bool, error) {
	if r.Status != Queued {
		return false, nil
	}
	if err := s.checkSender(ctx, r.Device, r.ID); !isRefusal(err) {
		return false, err
	}
	return true, s.end(ctx, r, Cancelled, reasonRevoked)
}

// A jobCall is one request of a device about its jobs.
type jobCall struct {
	*Service
	device  downlink.Device
	request jobRequest
	sealer  *keyring.Sealer
}

// answer carries out the request. It returns a *jobError for one that is rejected.
func (c *jobCall) answer(ctx context.Context, operation string, payload []byte) (_ jobAnswer, err error) {
	c.request, err = parseJobRequest(payload)
	if err != nil {
		return jobAnswer{}, err
	}
	c.sealer, err = c.cfg.Ring.Sealer(ctx, c.device.Org)
	if err != nil {
		return jobAnswer{}, err
	}
	id, verb, _ := strings.Cut(operation, "/")
	switch {
	case operation == "get":
		rows, err := c.pendingJobs(ctx, c.device, 2*maxDeviceQueue)
		all := summariesByStatus(rows)
		return jobAnswer{InProgress: append([]jobSummary{}, all[jobInProgress]...), Queued: append([]jobSummary{}, all[jobQueued]...)}, err
	case operation == "start-next":
		return c.startNext(ctx)
	case verb == "get":
		return c.describe(ctx, id)
	}
	return c.update(ctx, id)
}

// find returns one of the device's jobs. For nextJob, that may be nil.
func (c *jobCall) find(ctx context.Context, id string) (*row, error) {
	if id == nextJob {
		rows, err := c.pendingJobs(ctx, c.device, 1)
		if err != nil || len(rows) == 0 {
			return nil, err
		}
		return &rows[0], nil
	}
	if uuid.Validate(id) != nil || !isUnsetOr(c.request.ExecutionNumber, 1) {
		return nil, errNoJob
	}
	r, err := store.Read(ctx, c.cfg.DB, func(tx *store.Tx) (row, error) { return c.readRow(ctx, tx, c.device.Org, id) })
	if err != nil && errs.CodeOf(err) != errs.NotFound {
		return nil, err
	}
	if !r.Job || r.Device != c.device {
		return nil, errNoJob
	}
	cancelled, err := c.cancelIfRevoked(ctx, r)
	if cancelled {
		r.Status = Cancelled
	}
	return &r, err
}

// isUnsetOr reports whether an optional number has a value. Some firmware sends 0 for none.
func isUnsetOr(number json.Number, value int64) bool {
	return number == "" || number == "0" || string(number) == strconv.FormatInt(value, 10)
}

// edit changes a job both in the store and in memory.
func (c *jobCall) edit(ctx context.Context, job *row, apply func(*row) error) error {
	return c.change(ctx, c.device.Org, job.ID, func(_ *store.Tx, r *row) (bool, error) {
		err := apply(r)
		*job = *r
		job.Updated = c.now()
		return true, err
	})
}

func (c *jobCall) describe(ctx context.Context, id string) (jobAnswer, error) {
	job, err := c.find(ctx, id)
	if err != nil || job == nil {
		return jobAnswer{}, err
	}
	withDocument := c.request.IncludeDocument == nil || *c.request.IncludeDocument
	if withDocument && job.Pending() && job.sends == 0 { // from now on, it may have arrived
		err := c.edit(ctx, job, func(r *row) error {
			if r.Pending() {
				r.sends++
			}
			return nil
		})
		if err != nil {
			return jobAnswer{}, err
		}
	}
	x, err := job.execution(c.sealer, c.now())
	if err != nil {
		return jobAnswer{}, err
	}
	if !withDocument || !job.Pending() && !job.Replied { // nothing is sent after its expiry or cancellation
		x.Document = nil
	}
	if id == nextJob && x.Document != nil {
		c.jobs.markKnown(c.device, job.ID)
	}
	return jobAnswer{Execution: x}, nil
}

func (c *jobCall) startNext(ctx context.Context) (jobAnswer, error) {
	job, err := c.find(ctx, nextJob)
	if err != nil || job == nil {
		return jobAnswer{}, err
	}
	if job.Status == Queued {
		c.request.Status, c.request.ExpectedVersion = jobInProgress, ""
		if err := c.edit(ctx, job, c.report); err != nil {
			return jobAnswer{}, err
		}
	}
	c.jobs.markKnown(c.device, job.ID)
	x, err := job.execution(c.sealer, c.now())
	return jobAnswer{Execution: x}, err
}

func (c *jobCall) update(ctx context.Context, id string) (answer jobAnswer, err error) {
	if reportedStatuses[c.request.Status] == "" || id == nextJob {
		return answer, invalidJobRequest("an update needs a job's id, and the status IN_PROGRESS, SUCCEEDED, FAILED or REJECTED")
	}
	job, err := c.find(ctx, id)
	if err != nil {
		return answer, err
	}
	before := *job
	if err := c.report(&before); err != nil { // a rejection needs no transaction
		return answer, err
	}
	if job.Status == Delivered && c.request.Status == jobInProgress && !c.allowWrite(c.device) {
		return answer, &jobError{code: "RequestThrottled", message: fmt.Sprintf("a thing may report its progress %d times a second", writesPerSecond)}
	}
	wasPending := job.Pending()
	if err := c.edit(ctx, job, c.report); err != nil {
		return answer, err
	}
	if wasPending && !job.Pending() {
		c.jobs.changed(c.device, id)
	}
	x, err := job.execution(c.sealer, c.now())
	if err != nil {
		return answer, err
	}
	if c.request.IncludeState {
		answer.State = x.state()
	}
	if c.request.IncludeDocument != nil && *c.request.IncludeDocument {
		answer.Document = x.Document
	}
	return answer, nil
}

// report applies the device's report on a job. A job that has expired or was cancelled cannot
// be started, but if the device may have received it before that, its result still counts.
func (c *jobCall) report(r *row) error {
	x, err := r.execution(c.sealer, c.now())
	if err != nil {
		return err
	}
	report, status := c.request.jobReport, reportedStatuses[c.request.Status]
	mayHaveArrived := r.sends > 0 || strings.HasPrefix(r.Reason, restoredPrefix)
	switch {
	case r.Replied, !r.Pending() && (status == Delivered || !mayHaveArrived):
		return &jobError{"InvalidStateTransition", "the job has ended as " + x.Status, x.state()}
	case !isUnsetOr(c.request.ExpectedVersion, r.jobVersion):
		return &jobError{"VersionMismatch", fmt.Sprintf("the job has the version %d", r.jobVersion), x.state()}
	case report.Details == nil:
		report.Details = x.Details
	}
	text, err := plainJSON(report)
	if err != nil {
		return err
	}
	r.interim = c.sealer.Seal(nil, text, sealedAs("reply", r.ID))
	if status != Delivered {
		r.Reply, r.Replied, r.interim = r.interim, true, nil
	}
	r.Status, r.Reason, r.sends = status, "", max(r.sends, 1)
	r.jobVersion++
	r.setDoubt("")
	if r.Delivered.IsZero() {
		r.Delivered = c.now()
	}
	if minutes := c.request.stepMinutes; minutes > 0 {
		r.replyDue = c.now().Add(time.Duration(minutes) * time.Minute)
	} else if minutes < 0 {
		r.replyDue = time.Time{}
	}
	return nil
}
