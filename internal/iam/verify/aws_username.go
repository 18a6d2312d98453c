package verify

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// withoutSDKVersion returns the user name without the suffix that AWS's SDKs append, such as
// "?SDK=JavaScript&Version=2.2.16". An MQTT user who really has such a name keeps it.
func (r *Service) withoutSDKVersion(ctx context.Context, c auth.Credentials) string {
	name, _, found := strings.Cut(c.Username, "?SDK=")
	if !found || name == "" {
		return c.Username
	}
	cl, err := r.readPasswordClaim(ctx, c)
	if err != nil || cl.Principal.Kind != auth.User {
		return name
	}
	exists, err := r.access.Exists(ctx, cl.Principal)
	if exists || err != nil {
		return c.Username
	}
	return name
}
