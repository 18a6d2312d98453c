package cli

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"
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

// Set implements pflag.Value. It refuses a value that would silently choose more devices than were meant.
func (c *condition) Set(text string) error {
	if strings.TrimSpace(text) == "" {
		return errors.New("the condition is empty; leave the flag out instead")
	}
	*c = condition(text)
	return nil
}
