package cli

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam/selector"
)

// whereFlag adds the flag that chooses devices by a condition.
func whereFlag(c *cobra.Command, where *string, usage string) {
	c.Flags().Var((*condition)(where), "where", usage+"; see: keepmq manual choose-devices")
}

// A condition is the value of --where.
type condition string

// String implements pflag.Value.
func (c *condition) String() string { return string(*c) }

// Type implements pflag.Value.
func (c *condition) Type() string { return "condition" }

// Set implements pflag.Value. It refuses what would silently choose more devices than were meant.
func (c *condition) Set(text string) error {
	if strings.TrimSpace(text) == "" {
		return errors.New("the condition is empty; leave the flag out instead")
	}
	if *c != "" {
		return errors.New(`it is given twice; join the conditions with "and"`)
	}
	*c = condition(text)
	return nil
}

// checkKeys refuses a condition with a key of the metadata that no device has. Other mistakes are left to the
// request that takes the condition, and so is a caller who may not count devices.
func checkKeys(ctx context.Context, r *remote, where string) error {
	parsed, err := selector.Parse(where)
	if err != nil {
		return nil //nolint:nilerr // the server explains it
	}
	for _, key := range parsed.ExpectedKeys() {
		counts, err := r.bareAPI().CountDevices(ctx, r.org, client.CountDevicesQuery{Where: key + " exists"})
		switch {
		case hasStatus(err, http.StatusForbidden):
			return nil
		case err != nil:
			return err
		case counts.Total == 0:
			return hint("check its spelling and case, or also test it with exists; see: keepmq manual choose-devices", "no device has %s", key)
		}
	}
	return nil
}

// warnOfKeys is checkKeys for a command that does no harm.
func (e *env) warnOfKeys(ctx context.Context, r *remote, where string) {
	if err := checkKeys(ctx, r, where); err != nil {
		e.note("Warning: %v", err)
	}
}
