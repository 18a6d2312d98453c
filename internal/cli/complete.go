package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// completeIn bounds how long a shell waits for names that the server knows.
const completeIn = 3 * time.Second

// makers are the verbs whose first argument names something that is not there yet.
var makers = map[string]bool{"create": true, "invite": true, "uninvite": true}

// complete has shells propose the names that the server knows.
func (e *env) complete(root *cobra.Command) {
	eachCommand(root, e.completeVerb)
	// It cannot fail: the flag is there, and has no other.
	_ = root.RegisterFlagCompletionFunc("org", func(c *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return e.proposals(c.Context(), orgSource, "", typed), cobra.ShellCompDirectiveNoFileComp
	})
}

func (e *env) completeVerb(verb *cobra.Command) {
	if !verb.HasParent() {
		return
	}
	e.completeFlags(verb)
	from, ok := verbSources[verb.CommandPath()]
	if !ok {
		from = sources[commandName(verb.Parent())]
	}
	if from == nil || verb.ValidArgsFunction != nil || !strings.Contains(verb.Use, " ") {
		return
	}
	verb.ValidArgsFunction = func(c *cobra.Command, given []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(given) > 0 || makers[verb.Name()] {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return e.proposals(c.Context(), from, "", typed), cobra.ShellCompDirectiveNoFileComp
	}
}

func (e *env) completeFlags(c *cobra.Command) {
	for name, from := range flagSources {
		// It fails only if c has no such flag, or one with a completion of its own.
		_ = c.RegisterFlagCompletionFunc(name, func(c *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
			return e.proposals(c.Context(), from, "", typed), cobra.ShellCompDirectiveNoFileComp
		})
	}
}

// proposals returns what the server knows that begins as typed. Whatever is wrong, a
// shell is told nothing: the command itself will say it.
func (e *env) proposals(ctx context.Context, from source, before, typed string) (all []string) {
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, cancel := context.WithTimeout(ctx, completeIn)
	defer cancel()
	for _, found := range from(ctx, e, before, typed) {
		name := found.name
		if found.about != "" {
			name += "\t" + printable(safetext.JoinLines(found.about))
		}
		if strings.HasPrefix(name, typed) {
			all = append(all, name)
		}
	}
	return all
}
