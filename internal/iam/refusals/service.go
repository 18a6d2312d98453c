// Package refusals names the reasons for refusing a client, counts refusals and writes the
// counts to the audit log.
package refusals

import (
	"github.com/keepmq/keepmq/internal/iam"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core        *iam.Core
	byRules     *Connects          // connects refused by network rules and policies
	toldRefused func(NotedRefusal) // may be nil

	tallied tallies
}

// New returns a Service that works on the store of c.
func New(c *iam.Core, byRules *Connects, toldRefused func(NotedRefusal)) *Service {
	r := &Service{core: c, byRules: byRules, toldRefused: toldRefused}
	c.Refusals.Watch(r.noted)
	return r
}
