package limits

import (
	"context"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// rates count the requests about each organisation, and those of each caller that are
// about none. The zero value is ready.
type rates struct {
	mu  sync.Mutex // guards the fields below
	all map[string]*rate
	old int // how many were left at the last sweep
}

type rate struct {
	quota.Bucket
	used quota.Moment
}

// of returns the bucket of name. One that was not used for as long as it takes to be
// full is as good as a new one, and forgotten.
func (r *rates) of(name string, now quota.Moment) *rate {
	const few = 1024
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.all) > max(2*r.old, few) {
		for n, x := range r.all {
			if time.Duration(now-x.used) > quota.BurstTime {
				delete(r.all, n)
			}
		}
		r.old = len(r.all)
	}
	x := r.all[name]
	if x == nil {
		if r.all == nil {
			r.all = map[string]*rate{}
		}
		x = &rate{}
		r.all[name] = x
	}
	x.used = now
	return x
}

// A RequestRate says how many requests there may be, and how many more there may be now.
type RequestRate struct {
	Most int64         // a second
	Left int64         // at once
	Full time.Duration // until as many may come at once as ever
	Wait time.Duration // before the next, if there were too many
}

// CountRequest counts a request of a that is about org or, if that is empty, about none.
// One too many is refused.
func (r *Service) CountRequest(ctx context.Context, a iam.Actor, org auth.OrgID) (RequestRate, error) {
	name, limits := "org "+string(org), r.base
	if org == "" {
		name = "caller " + a.Principal.String()
	} else {
		set, err := r.Limits(ctx, org, "")
		if err != nil {
			return RequestRate{}, iam.Outage.Wrap(err)
		}
		limits = set.Over(limits)
	}
	n, now := RequestRate{Most: limits.Get(quota.OrgRequestRate)}, quota.Now()
	b := r.requests.of(name, now)
	wait, ok := b.Take(1, n.Most, now, 0)
	n.Left, n.Full = b.Left(n.Most, now)
	if !ok {
		n.Wait = wait
		return n, errs.E(errs.Exhausted, "there are more than %d requests a second (%s); wait before the next", n.Most, quota.OrgRequestRate)
	}
	return n, nil
}
