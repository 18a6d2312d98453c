// Package tokens makes random tokens and ids, and the hashes and SCRAM keys that are
// stored in place of a token.
package tokens

import (
	"github.com/keepmq/keepmq/internal/iam"
)

// A Maker holds the state of this part of the registry. It is safe for concurrent use.
type Maker struct {
	core *iam.Core
}

// New returns a Maker that works on the store of c.
func New(c *iam.Core) *Maker {
	return &Maker{core: c}
}
