package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// completeDevices adds shell completion of devices wherever c accepts one, and of channels after a device.
func (e *env) completeDevices(c *cobra.Command, words []usageWord) {
	for name := range deviceFlags {
		if c.Flags().Lookup(name) != nil {
			// It fails only if the flag has a completion already, which then stays.
			_ = c.RegisterFlagCompletionFunc(name, func(c *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
				return e.deviceProposals(c.Context(), typed, true)
			})
		}
	}
	if !slices.ContainsFunc(words, func(w usageWord) bool { return w.form != notADevice }) {
		return
	}
	other, isNew := c.ValidArgsFunction, c.CommandPath() == "keepmq device create"
	takesChannel := strings.Contains(c.Use, "CHANNEL")
	c.ValidArgsFunction = func(c *cobra.Command, given []string, typed string) ([]string, cobra.ShellCompDirective) {
		ctx, n := c.Context(), len(given)
		afterType := n > 0 && wordAt(words, n-1).form == asPair && !strings.Contains(given[n-1], ":") && n <= len(words)
		switch {
		case afterType && isNew:
			return nil, cobra.ShellCompDirectiveNoFileComp
		case afterType:
			return e.proposals(ctx, deviceOfTypeSource, given[n-1], typed), cobra.ShellCompDirectiveNoFileComp
		case wordAt(words, n).form != notADevice:
			return e.deviceProposals(ctx, typed, !isNew)
		case takesChannel && n == 1:
			return e.proposals(ctx, channelSource, e.withoutKind(ctx, given[0]), typed), cobra.ShellCompDirectiveNoFileComp
		case other != nil:
			return other(c, given, typed)
		case strings.Contains(c.Use, "FILE"):
			return nil, cobra.ShellCompDirectiveDefault
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
}

// deviceProposals completes TYPE:ID in two steps, and an ID alone once its first letter is typed. If the command
// does not expect an existing device, it proposes only types.
func (e *env) deviceProposals(ctx context.Context, typed string, existing bool) ([]string, cobra.ShellCompDirective) {
	var all []string
	if typ, id, ok := strings.Cut(typed, ":"); ok {
		if existing {
			for _, found := range e.proposals(ctx, deviceOfTypeSource, typ, id) {
				all = append(all, typ+":"+found)
			}
		}
		return all, cobra.ShellCompDirectiveNoFileComp
	}
	directive := cobra.ShellCompDirectiveNoFileComp
	for _, typ := range e.proposals(ctx, typeNameSource, "", typed) {
		all = append(all, typ+":")
		directive |= cobra.ShellCompDirectiveNoSpace
	}
	if existing && typed != "" {
		all = append(all, e.proposals(ctx, deviceSource, "", typed)...)
	}
	return all, directive
}
