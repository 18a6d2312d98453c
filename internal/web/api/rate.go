package api

import (
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// rated counts a request and says in the answer how many more there may be, in the words
// of draft-ietf-httpapi-ratelimit-headers. It returns the refusal of one too many.
func (s *server) rated(r *http.Request, w http.ResponseWriter, a iam.Actor, org auth.OrgID) *problem {
	policy := "org"
	if org == "" {
		policy = "caller"
	}
	n, err := s.registry.Limits.CountRequest(r.Context(), a, org)
	if n.Most > 0 {
		head := w.Header()
		head.Set("RateLimit-Policy", fmt.Sprintf(`"%s";q=%d;w=%d`, policy, quota.Burst(n.Most), int(quota.BurstTime/time.Second)))
		head.Set("RateLimit", fmt.Sprintf(`"%s";r=%d;t=%d`, policy, n.Left, seconds(n.Full)))
	}
	if err == nil {
		return nil
	}
	p := s.problem(r.Context(), err)
	p.header.Set("Retry-After", strconv.Itoa(max(seconds(n.Wait), 1)))
	return p
}

// seconds rounds up to whole ones.
func seconds(d time.Duration) int { return int(math.Ceil(d.Seconds())) }
