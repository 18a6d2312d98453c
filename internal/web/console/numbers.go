package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/inflight"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/operations/usage"
)

const (
	numbersEvery = 2 * time.Second // so often the numbers of the statistics change
	maxTight     = 4               // limits on the overview
)

// A share is how much of a limit is used.
type share struct {
	limitRow
	Percent int64
}

// optional makes nothing of a refusal: what somebody may not see is left out.
func optional(err error) error {
	if err != nil && (errs.CodeOf(err) == errs.Denied || errs.CodeOf(err) == errs.NotFound) {
		return nil
	}
	return err
}

// tight returns the limits that an organisation is closest to, from 1% upwards.
func (s *server) tight(ctx context.Context, actor iam.Actor, org auth.OrgID) ([]share, error) {
	set, err := s.registry.Limits.OrgLimits(ctx, actor, org)
	if err != nil {
		return nil, optional(err)
	}
	if set.HideUsage {
		return nil, nil
	}
	used, err := s.Meter.Usage(ctx, org, "")
	if err != nil {
		return nil, err
	}
	holds := set.Effective(s.base)
	var all []share
	for _, row := range limitRows(holds, set.Org, used, func(l quota.Limit) bool { _, is := used[l]; return is }) {
		if most, ok := row.Holds.(int64); ok && most > 0 && 100*row.Used >= most {
			all = append(all, share{row, min(100*row.Used/most, 100)})
		}
	}
	slices.SortStableFunc(all, func(a, b share) int { return cmp.Compare(b.Percent, a.Percent) })
	return all[:min(len(all), maxTight)], nil
}

// A past is what the plots of the statistics show: columns, oldest first.
type past struct {
	Seconds     float64   `json:"seconds"` // of each part
	Time        []int64   `json:"time"`    // Unix seconds
	Connections []int64   `json:"connections"`
	Received    []float64 `json:"received"` // messages a second
	Sent        []float64 `json:"sent"`
	Stored      []int64   `json:"stored"`
	KeptIn      []float64 `json:"kept_in"` // milliseconds
}

// numbers returns what an organisation used in the last hour, day or month.
func (s *server) numbers(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	org, err := s.queryOrg(r, actor)
	if err != nil {
		return err
	}
	all, each, err := s.UsageLog.Over(r.Context(), actor, org.ID, r.URL.Query().Get("over"))
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(columns(all, each, time.Now()))
}

// columns returns what is shown of the parts of a span. The last part is not over yet: a
// rate is over the whole minutes of it, which is what is written, and without one there is
// nothing to show of it.
func columns(all []usage.Point, each time.Duration, now time.Time) past {
	p := past{Seconds: each.Seconds()}
	for i, x := range all {
		seconds := each.Seconds()
		if i == len(all)-1 {
			if seconds = min(now.Sub(x.At).Truncate(time.Minute).Seconds(), seconds); seconds <= 0 {
				break
			}
		}
		p.Time = append(p.Time, x.At.Unix())
		p.Connections = append(p.Connections, x.Connections)
		p.Received, p.Sent = append(p.Received, float64(x.In)/seconds), append(p.Sent, float64(x.Out)/seconds)
		p.Stored, p.KeptIn = append(p.Stored, x.Stored), append(p.KeptIn, float64(x.KeptIn.Microseconds())/1000)
	}
	return p
}

// liveNumbers streams what an organisation uses now as server-sent events.
func (s *server) liveNumbers(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	token, err := token(r)
	if err != nil {
		return err
	}
	org, err := s.queryOrg(r, actor)
	if err != nil {
		return err
	}
	if _, err := s.UsageLog.Present(r.Context(), actor, org.ID); err != nil {
		return err
	}
	if !s.streams.enter(actor.Principal.ID) {
		return errs.E(errs.Exhausted, "Too many pages with readings are open; close one.")
	}
	defer s.streams.leave(actor.Principal.ID)
	if err := inflight.Stream(r.Context()); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	out := &stream{w: w, rc: http.NewResponseController(w), writeIn: s.writeIn}
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel(nil)
	may := func(ctx context.Context, actor iam.Actor, org auth.OrgID) error {
		_, err := s.UsageLog.Present(ctx, actor, org)
		return err
	}
	watch.Go(func() { s.watch(ctx, cancel, out, reader{actor, token, address(r), org.ID, may}, nil) })
	w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	w.WriteHeader(http.StatusOK)
	s.pumpNumbers(ctx, out, actor, org.ID)
	if why := context.Cause(ctx); errors.Is(why, errSignedOut) || errors.Is(why, errStopping) {
		_ = out.send("bye", why.Error()) // it ends either way
	}
	return nil
}

// pumpNumbers sends the numbers of an organisation until ctx ends or the browser is gone.
func (s *server) pumpNumbers(ctx context.Context, out *stream, actor iam.Actor, org auth.OrgID) {
	next := time.NewTicker(numbersEvery)
	defer next.Stop()
	for {
		m, err := s.UsageLog.Present(ctx, actor, org)
		if err != nil { // the browser comes again, and is told why
			return
		}
		if out.send("now", map[string]any{"at": m.At.Unix(), "connections": m.Connections, "received": m.In, "sent": m.Out, "stored": m.Stored,
			"half": float64(m.Half.Microseconds()) / 1000, "most": float64(m.Most.Microseconds()) / 1000}) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		}
	}
}
