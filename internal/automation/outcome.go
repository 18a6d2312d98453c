package automation

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
)

// A run's commands and e-mails are counted at growing intervals between these two.
const (
	firstCheck   = 2 * time.Second
	longestCheck = 5 * time.Minute
)

const nextCheck = `SELECT check_at FROM automation_run WHERE check_at > 0 AND` + notRestoring + `ORDER BY check_at LIMIT 1`

// mailStatuses maps the state of a delivery to the status that a run counts.
var mailStatuses = map[string]string{
	alert.Waiting:   statusQueued,
	alert.Delivered: statusMailed,
	alert.Failed:    statusFailed,
	alert.Withdrawn: statusFailed,
}

// checkOutcomes updates the counts of some runs whose check is due. They are stored, because commands are deleted after a while.
func (s *Service) checkOutcomes(ctx context.Context) error {
	const q = `SELECT org, id FROM automation_run WHERE check_at > 0 AND check_at <= $1 AND` + notRestoring + `ORDER BY check_at LIMIT $2`
	due, err := s.namesByOrg(ctx, q, s.now().UnixMicro(), runsAtOnce)
	for org, ids := range due {
		err = errors.Join(err, s.checkRuns(iam.ForOrg(ctx, org), org, ids))
	}
	return err
}

func (s *Service) checkRuns(ctx context.Context, org auth.OrgID, ids []string) error {
	q := iam.Statement{Args: []any{org}}
	rest := `org = $1 AND ` + q.In("id", ids)
	runs, err := readRuns(ctx, s.cfg.DB, rest, q.Args...)
	if err != nil {
		return err
	}
	var steps []step
	for _, r := range runs {
		x, err := readRecord(ctx, s.cfg.DB, org, r.automation)
		if err != nil {
			return unlessRefusal(err)
		}
		r.check, err = s.recount(ctx, &r)
		if err != nil {
			return err
		}
		steps = append(steps, step{run: r, automation: x})
	}
	return s.commit(ctx, steps...)
}

// recount brings the counts of r up to date. It returns when to do so again, or the zero time if they are final.
func (s *Service) recount(ctx context.Context, r *run) (time.Time, error) {
	now := s.now()
	again := now.Add(min(max(2*now.Sub(r.Stepped), firstCheck), longestCheck))
	switch {
	case r.Broadcast != "":
		until, err := s.countCommands(ctx, r)
		if err != nil || !until.After(now) {
			return time.Time{}, err
		}
		return slices.MinFunc([]time.Time{again, until}, time.Time.Compare), nil
	case r.Mails > 0 && (r.turn != 0 || !r.check.IsZero()):
		if err := s.countMails(ctx, r); err != nil || r.Counts[statusQueued] > 0 {
			return again, err
		}
	}
	return time.Time{}, nil
}

// countCommands counts the commands of r. It returns the time until which one may still expire, or get a reply that reports a failure.
func (s *Service) countCommands(ctx context.Context, r *run) (until time.Time, _ error) {
	b, err := s.cfg.Commands.Counted(ctx, r.org, r.Broadcast)
	if err != nil {
		return time.Time{}, unlessRefusal(err)
	}
	r.Counts = nil
	for status, n := range b.Counts {
		r.add(string(status), n)
	}
	switch {
	case b.Pending():
		return b.Expires, nil
	case len(b.AwaitingReply) > 0:
		return b.Expires.Add(longestCheck), nil
	}
	return time.Time{}, nil
}

func (s *Service) countMails(ctx context.Context, r *run) error {
	mails, err := s.cfg.Alerts.ReportMails(ctx, r.org, r.id)
	r.Counts = nil
	r.add(statusFailed, r.Targets-len(mails)) // their contacts were deleted
	for _, m := range mails {
		r.add(mailStatuses[m.State], 1)
		if mailStatuses[m.State] == statusFailed {
			r.mailError = m.Error
		}
	}
	return err
}
