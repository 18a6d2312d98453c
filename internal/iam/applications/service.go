// Package applications manages the keys of programs: API keys, bridges and monitoring
// tokens.
package applications

import (
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/tokens"
)

// A Service holds the state of this part of the registry. It is safe for concurrent use.
type Service struct {
	core   *iam.Core
	tokens *tokens.Maker
	access *access.Guard
}

// New returns a Service that works on the store of c.
func New(c *iam.Core, tokens *tokens.Maker, access *access.Guard) *Service {
	return &Service{core: c, tokens: tokens, access: access}
}
