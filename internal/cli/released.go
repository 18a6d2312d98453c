package cli

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// This file keeps the spellings of earlier releases working. Neither the help nor the manual shows them.
// A verb that has only changed its name is an alias of its command instead.

// A renamedFlag is the former name of a flag of some commands.
type renamedFlag struct {
	was, shorthand, is string
	commands           []string
}

var renamedFlags = []renamedFlag{
	{was: "file", shorthand: "f", is: "out", commands: []string{"alarm export", "audit export", "dashboard download", "device export", "history export"}},
	{was: "to", is: "out", commands: []string{"incident report", "me export", "org export", "person export"}},
	{was: "ttl", is: "expires", commands: []string{"device enrol", "edge replace", "member invite"}},
	{was: "until", is: "expires", commands: []string{"artifact token create"}},
	{was: "for", is: "expires", commands: []string{
		"app create", "app rotate", "credential expire", "device rotate", "edge connect", "enrolment create", "job create",
		"lock create", "member set", "support ask", "trace", "user rotate",
	}},
}

// A flagAlias is the value of a former flag. It sets the flag that has replaced it.
type flagAlias struct {
	pflag.Value
	flags *pflag.FlagSet
	name  string
}

// Set implements pflag.Value.
func (a flagAlias) Set(text string) error {
	a.flags.Lookup(a.name).Changed = true
	return a.Value.Set(text)
}

// AliasOf implements repeatflag.Alias.
func (a flagAlias) AliasOf() string { return a.name }

// addReleasedFlags gives c the former names of its flags.
func addReleasedFlags(c *cobra.Command) {
	for _, x := range renamedFlags {
		if slices.Contains(x.commands, commandName(c)) {
			value := flagAlias{Value: c.Flag(x.is).Value, flags: c.Flags(), name: x.is}
			c.Flags().VarPF(value, x.was, x.shorthand, "").Hidden = true
		}
	}
}

// releasedAlarmCommands returns the commands for rules that earlier releases had directly below keepmq alarm.
func releasedAlarmCommands(e *env) []*cobra.Command {
	all := []*cobra.Command{
		alarmRuleCreate(e), alarmRuleSet(e), alarmRuleDelete(e),
		renamed("rules", alarmRuleList(e)),
		alias("update", renamed("edit", alarmRuleSet(e))),
	}
	for _, c := range all {
		c.Hidden = true
	}
	return all
}
