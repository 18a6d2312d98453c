package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// KeepMQ's e-mails have U+2060 WORD JOINER after these characters, so that no name becomes a link.
var mailJoiners = strings.NewReplacer(".\u2060", ".", ":\u2060", ":", "/\u2060", "/", "@\u2060", "@")

// withoutMailJoiners returns the arguments without the invisible characters that come along with a name
// copied from an e-mail, and says so. It leaves JSON and the arguments of commands for raw MQTT as they are.
func (e *env) withoutMailJoiners(root *cobra.Command, args []string) []string {
	if !strings.Contains(strings.Join(args, ""), "\u2060") {
		return args
	}
	found, _, err := root.Find(args)
	if err != nil {
		return args // running it reports this
	}
	for c := found; c != nil; c = c.Parent() {
		if slices.Contains([]string{"pub", "sub", "retained"}, c.Name()) {
			return args
		}
	}
	return mapped(args, func(arg string) string {
		plain := mailJoiners.Replace(arg)
		if plain == arg || strings.Contains(arg, `"`) {
			return arg
		}
		e.note("removed an invisible character (U+2060) from an argument; e-mails have it in names")
		return plain
	})
}
