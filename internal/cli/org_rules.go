package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func orgRules(e *env) *cobra.Command {
	var none bool
	c := newCommand("rules [RULE...]", "Show or replace the rules for every plain MQTT user", cobra.ArbitraryArgs)
	c.Long = ruleHelp
	c.Example = "  keepmq org rules\n  keepmq org rules \"allow write home/%u/#\" \"allow read home/#\"\n  keepmq org rules --none"
	c.Flags().BoolVar(&none, "none", false, "remove all of them")
	return withRun(c, func(ctx context.Context, a []string) error {
		rules, err := parseRules(a)
		if err != nil {
			return err
		}
		if none && len(rules) > 0 {
			return usage(c, "give rules or --none, not both")
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		if !none && len(rules) == 0 {
			return answerOf(r.api().GetRules(ctx, r.org)).print(e, e.printRules)
		}
		in := client.Rules{Rules: append([]client.Rule{}, rules...)}
		if err := answerOf(r.api().UpdateRules(ctx, r.org, in)).print(e, e.printRules); err != nil || len(rules) == 0 {
			return err
		}
		e.note("A user's own rules override these. Users created before there were any may do everything; check keepmq user list.")
		return nil
	})
}

func (e *env) printRules(x client.Rules) error {
	return printPage(e, ruleLines(x.Rules), "", []string{"RULE"}, oneCell)
}

func orgClientIDs(e *env) *cobra.Command {
	c := newCommand("client-ids [any|assigned]", "Show or set which client ids %c stands for in rules", args(0, 1))
	c.Long = "assigned, the default: only those given to a user with --client.\n" +
		"any: whichever a client chooses, as in Mosquitto. Every user can then use the %c topics of every other."
	return withRun(c, func(ctx context.Context, a []string) error {
		if len(a) > 0 && a[0] != "any" && a[0] != "assigned" {
			return usage(c, "give any or assigned")
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		var rule client.ClientIDRule
		if len(a) > 0 {
			rule, err = r.api().PutClientIDRule(ctx, r.org, client.ClientIDRule{Any: a[0] == "any"})
		} else {
			rule, err = r.api().GetClientIDRule(ctx, r.org)
		}
		return answerOf(rule, err).print(e, func(x client.ClientIDRule) error {
			if x.Any {
				return e.facts("Client ids", "any")
			}
			return e.facts("Client ids", "assigned")
		})
	})
}
