package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
)

// yesFlag adds --yes, which answers a command's question in advance.
func yesFlag(c *cobra.Command) *bool {
	return c.Flags().Bool("yes", false, "do not ask for confirmation")
}

// sure asks before something is deleted.
func (e *env) sure(yes bool, what string) error {
	if yes {
		return nil
	}
	return e.confirmed("Delete "+what+"?", "nothing was deleted")
}

// confirmed asks a question before something that cannot be undone. otherwise says
// what happens without a yes.
func (e *env) confirmed(question, otherwise string) error {
	return e.agreed(question+" This cannot be undone.", otherwise)
}

// agreed asks a question. otherwise says what happens without a yes.
func (e *env) agreed(question, otherwise string) error {
	fmt.Fprintf(e.errw, "%s Type yes: ", printable(question))
	var answer string
	if _, err := fmt.Fscanln(e.in, &answer); err != nil || answer != "yes" {
		return &hintError{errors.New(otherwise), "answer yes, or add --yes"}
	}
	return nil
}
