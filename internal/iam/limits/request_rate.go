package limits

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/ratelimit"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// A requestKey names the bucket of an organisation, or of a caller's requests about none.
type requestKey struct {
	name string
	most int64 // so that a raised limit allows its whole burst at once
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
	n, now := RequestRate{Most: limits.Get(quota.OrgRequestRate)}, time.Now()
	b := ratelimit.Bucket[requestKey]{Key: requestKey{name, n.Most}, Every: time.Second / time.Duration(n.Most), Burst: int(quota.Burst(n.Most))}
	n.Wait = r.requests.Take(now, b)
	tokens := r.requests.Tokens(now, b)
	n.Left = int64(tokens)
	n.Full = time.Duration((float64(b.Burst) - tokens) * float64(b.Every))
	if n.Wait > 0 {
		return n, errs.E(errs.Exhausted, "there are more than %d requests a second (%s); wait before the next", n.Most, quota.OrgRequestRate)
	}
	return n, nil
}
