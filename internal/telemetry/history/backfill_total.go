package history

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// prepareTotal moves a job to the time from which a device's running total must be recomputed, and deletes its values from there on.
//
// That time is after the last value that did not come from the formula. So the total continues from an import or an earlier formula,
// and only values that can be recomputed are deleted. It is safe to repeat, because deleted values simply count as missing.
func (s *Service) prepareTotal(ctx context.Context, job *backfillJob, p *formula.Program, source string) error {
	x, err := s.newReplay(ctx, job.org, source, p, job.From, afterAllReadings())
	if err != nil {
		return err
	}
	found, err := x.explain(ctx)
	if err != nil {
		return err
	}
	if found.lastUnexplained >= 0 {
		job.Continued++
	}
	if found.firstWrong < 0 { // nothing is computed again, so nothing else counts the gaps
		job.addGaps(found.gaps, found.firstGap)
		job.From = x.to
		return nil
	}
	err = s.checkRoom(ctx, job.org)
	if errors.Is(err, errNoRoom) {
		job.State, job.Error = BackfillFailed, "The history has reached the limit org.history_bytes. Raise it."
		return nil
	}
	if err != nil {
		return err
	}
	job.From = found.firstWrong
	name := tsdb.Name{Source: source, Channel: p.Channels[0]}
	_, err = s.Store.Correct(ctx, job.org, tsdb.Correction{Name: name, Periods: []tsdb.Span{{From: job.From, To: math.MaxInt64}}})
	return err
}

// previewTime bounds the work of a ReplacePreview.
const previewTime = 5 * time.Second

// A ReplacePreview counts the values that a backfill with Replace would delete.
type ReplacePreview struct {
	Values  int64 `json:"values"`
	Devices int64 `json:"devices" doc:"How many have such values."`
	Partial bool  `json:"partial,omitempty" doc:"Not all devices were counted."`
}

// String returns the counts, as in "12 stored values of 3 devices".
func (p ReplacePreview) String() string {
	text := fmt.Sprintf("%d stored values of %d devices", p.Values, p.Devices)
	if p.Devices == 1 {
		text = strings.TrimSuffix(text, "s")
	}
	if p.Partial {
		return "at least " + text
	}
	return text
}

// PreviewReplace counts the values of a type's channel from some time on.
func (s *Service) PreviewReplace(ctx context.Context, a iam.Actor, org auth.OrgID, typ, channel string, since time.Time) (p ReplacePreview, err error) {
	if err := s.mayManage(ctx, a, org); err != nil {
		return p, err
	}
	ctx, deadline := iam.ForOrg(ctx, org), time.Now().Add(previewTime)
	for after := (records.DeviceName{}); ; {
		next, err := devices.Of(org, typ, "").Next(ctx, s.DB, after, 1000)
		if err != nil {
			return p, err
		}
		for _, after = range next.Devices {
			c := Channel{tsdb.Name{Source: after.String(), Channel: channel}, &Reader{s: s, org: org}}
			n, err := c.countReadings(ctx, tsdb.Span{From: max(since.UnixMilli(), 0), To: math.MaxInt64})
			p.Values, p.Devices, p.Partial = p.Values+n, p.Devices+min(n, 1), time.Now().After(deadline)
			if err != nil || p.Partial {
				return p, err
			}
		}
		if next.Done {
			return p, nil
		}
	}
}
