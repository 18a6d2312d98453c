package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

// The actions of a removal.
const (
	actionHandOver = "hand_over"
	actionEnd      = "end"
)

// removalFlags say what becomes of a leaver's belongings.
type removalFlags struct {
	handOver, end, newTokens, keepTokens, dryRun bool
	deviceTokens, addresses                      string
	except                                       []string
}

func memberDelete(e *env) *cobra.Command {
	var x removalFlags
	c := newCommand("delete PERSON", "Remove a member, or leave, and take over or end what they own", args(1, 1))
	yes := yesFlag(c)
	c.Flags().BoolVar(&x.handOver, "hand-over", false, "take over their API keys, links, routes and automations, which keep their limits")
	c.Flags().BoolVar(&x.end, "end", false, "delete all that they own, replace the other tokens that they were shown, and end the addresses that they chose")
	c.Flags().StringArrayVar(&x.except, "except", nil, "do the opposite with this item, by its name or as the list has it; repeatable")
	c.Flags().BoolVar(&x.newTokens, "new-tokens", false, "replace the tokens and link addresses that they know, and print the new ones once")
	c.Flags().BoolVar(&x.keepTokens, "keep-tokens", false, "let the tokens that they know, and the addresses that they know or chose, go on working")
	c.Flags().StringVar(&x.deviceTokens, "device-tokens", "", "end or keep the tokens and certificates of devices and MQTT users that they were shown or issued")
	c.Flags().StringVar(&x.addresses, "addresses", "", "end or keep the contacts, webhooks, routes, bridges, login services and the like whose address they chose")
	c.Flags().BoolVar(&x.dryRun, "dry-run", false, "only list what they own or, with --hand-over or --end, what would become of it")
	c.MarkFlagsMutuallyExclusive("hand-over", "end")
	c.MarkFlagsMutuallyExclusive("new-tokens", "keep-tokens")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		person, chosen := a[0], x.handOver || x.end
		if !chosen && (x.newTokens || x.keepTokens || x.deviceTokens != "" || x.addresses != "" || len(x.except) > 0) {
			return usage(c, "--new-tokens, --keep-tokens, --device-tokens, --addresses and --except need --hand-over or --end")
		}
		if !chosen && x.dryRun {
			return answerOf(r.api().ListBelongings(ctx, r.org, person)).print(e, e.printBelongings)
		}
		if !chosen && !e.asks(*yes) {
			return e.removePlainly(ctx, r, person, *yes)
		}
		list, err := r.api().ListBelongings(ctx, r.org, person)
		if err != nil {
			return err
		}
		if !chosen && len(list.Items) == 0 {
			return e.removePlainly(ctx, r, person, *yes)
		}
		if !*yes && !x.dryRun {
			e.noteBelongings(list)
		}
		var in client.MemberRemoval
		if chosen {
			in, err = x.request(c, list)
		} else {
			in, err = e.askAboutBelongings(list)
		}
		if err != nil {
			return err
		}
		if err := e.sure(*yes || x.dryRun, "member "+person); err != nil {
			return err
		}
		return answerOf(r.api().RemoveMemberWithBelongings(ctx, r.org, person, in)).print(e, func(result client.RemovalResult) error {
			return e.printRemoval(person, result, x.dryRun)
		})
	})
}

// removePlainly removes a member without choices, which the server refuses while they own an API key or know a token.
func (e *env) removePlainly(ctx context.Context, r *remote, person string, yes bool) error {
	if err := e.sure(yes, "member "+person); err != nil {
		return err
	}
	if err := r.api().RemoveMember(ctx, r.org, person); err != nil {
		return err
	}
	return e.done("Deleted member %s.", person)
}

func (x removalFlags) request(c *cobra.Command, list client.Belongings) (client.MemberRemoval, error) {
	usual, opposite := actionHandOver, actionEnd
	if x.end {
		usual, opposite = opposite, usual
	}
	in := client.MemberRemoval{Default: usual, NewTokens: x.newTokens, KeepTokens: x.keepTokens, DeviceTokens: x.deviceTokens,
		Addresses: x.addresses, DryRun: x.dryRun}
	for _, name := range x.except {
		matches := slices.DeleteFunc(slices.Clone(list.Items), func(b client.Belonging) bool {
			return name != b.Item && name != b.Name && b.Kind+":"+name != b.Item
		})
		if len(matches) != 1 {
			return in, usage(c, "--except %q matches %d items; give one ITEM of the list that --dry-run prints", name, len(matches))
		}
		choice := client.RemovalChoice{Item: matches[0].Item, Action: opposite, NewToken: x.newTokens}
		if matches[0].Seen && x.end { // the opposite of replacing its token
			choice.NewToken, choice.KeepToken = false, true
		}
		in.Items = append(in.Items, choice)
	}
	return in, nil
}

func belongingNote(b client.Belonging) string {
	if b.Ends != "" {
		return "cannot be handed over: " + b.Ends
	}
	return b.Note
}

func (e *env) printBelongings(list client.Belongings) error {
	var rows [][]string
	for _, b := range list.Items {
		rows = append(rows, []string{b.Item, b.Name, belongingNote(b)})
	}
	e.noteHidden(list.Hidden)
	if len(rows) == 0 {
		return e.done("There is nothing to hand over.")
	}
	return e.table([]string{"ITEM", "NAME", "NOTE"}, rows)
}

// noteBelongings shows the list before a question. It leaves standard output free for the result.
func (e *env) noteBelongings(list client.Belongings) {
	for _, b := range list.Items {
		e.note("%s", strings.TrimSpace(b.Item+"  "+b.Name+"  "+belongingNote(b)))
	}
	e.noteHidden(list.Hidden)
}

func (e *env) noteHidden(n int64) {
	if n > 0 {
		e.note("You may not see %d more. A removal ends those that the member owns, unless they belong to an API key that you take over.", n)
	}
}

// askAboutBelongings asks a person at a terminal for the choices.
func (e *env) askAboutBelongings(list client.Belongings) (in client.MemberRemoval, err error) {
	action, err := e.pick("Take all this over, end it, or choose for each?", "take", "end", "each")
	if err != nil {
		return in, err
	}
	if action == "end" || list.Hidden > 0 {
		in.Default = actionEnd
	}
	if action != "each" && slices.ContainsFunc(list.Items, func(b client.Belonging) bool { return b.InDevices }) {
		in.DeviceTokens, err = e.pick("End the tokens of devices that they know? Those devices stay out until they get new ones.", "end", "keep")
		if err != nil {
			return in, err
		}
	}
	if action != "each" && slices.ContainsFunc(list.Items, func(b client.Belonging) bool { return b.Sends }) {
		in.Addresses, err = e.pick("End what sends data to the addresses that they chose? It is then disabled.", "end", "keep")
		if err != nil {
			return in, err
		}
	}
	if action == "end" {
		return in, nil
	}
	renew := ""
	if action == "take" && slices.ContainsFunc(list.Items, func(b client.Belonging) bool { return b.Secret && !b.InDevices && !b.Sends }) {
		renew, err = e.pick("Replace the tokens and addresses that they know? The old ones stop working at once.", "yes", "no")
		if err != nil {
			return in, err
		}
	}
	for _, b := range list.Items {
		if b.Ends != "" || (b.InDevices || b.Sends) && action != "each" {
			continue
		}
		choice := client.RemovalChoice{Item: b.Item, Action: actionHandOver, NewToken: renew == "yes" && !b.Unsure, KeepToken: renew == "no"}
		if action == "each" {
			choice, err = e.askAboutBelonging(b)
			if err != nil {
				return in, err
			}
		}
		in.Items = append(in.Items, choice)
	}
	return in, nil
}

func (e *env) askAboutBelonging(b client.Belonging) (client.RemovalChoice, error) {
	question, answers := "take it over, or end it?", []string{"take", "end"}
	switch {
	case b.InDevices:
		question, answers = "end it, which shuts the devices out until they get new tokens, or keep it?", []string{"end", "keep"}
	case b.Sends:
		question, answers = "end it, which disables it, or keep sending to the address that they chose?", []string{"end", "keep"}
	case b.Seen:
		question, answers = "give it a new token, or keep the one that they may know?", []string{"new", "keep"}
	case b.Secret:
		question, answers = "take it over with a new secret, take it as it is, or end it?", []string{"new", "take", "end"}
	}
	answer, err := e.pick(b.Item+" "+b.Name+": "+question, answers...)
	choice := client.RemovalChoice{Item: b.Item, Action: actionHandOver, NewToken: answer == "new", KeepToken: answer == "take" || answer == "keep"}
	if answer == "end" {
		choice.Action = actionEnd
	}
	return choice, err
}

// pick asks for one of the answers. After a typing mistake, the answers to earlier questions are not lost.
func (e *env) pick(question string, answers ...string) (string, error) {
	const attempts = 3
	words := strings.Join(answers, " or ")
	for range attempts {
		fmt.Fprintf(e.errw, "%s Type %s: ", printable(question), words)
		var answer string
		if _, err := fmt.Fscanln(e.in, &answer); err == nil && slices.Contains(answers, answer) {
			return answer, nil
		}
	}
	return "", hint("run the command again, and answer "+words, "nothing was changed")
}

func (e *env) printRemoval(person string, result client.RemovalResult, dryRun bool) error {
	var rows [][]string
	for _, o := range result.Items {
		token := o.Token
		if dryRun && o.Renewed {
			token = "would be replaced"
		}
		outcome := strings.ReplaceAll(o.Result, "_", " ")
		if o.Result == "kept" && o.Renewed {
			outcome = "replaced"
		}
		rows = append(rows, []string{o.Item, o.Name, outcome, token})
	}
	if len(rows) > 0 {
		if err := e.table([]string{"ITEM", "NAME", "RESULT", "NEW TOKEN"}, rows); err != nil {
			return err
		}
	}
	for _, o := range result.Items {
		if o.Advice != "" {
			e.note("%s: %s.", o.Item, o.Advice)
		}
	}
	e.noteHidden(result.Hidden)
	if dryRun {
		return e.done("This was a dry run; nothing was changed.")
	}
	if slices.ContainsFunc(result.Items, func(o client.RemovalOutcome) bool { return o.Renewed }) {
		e.note("The new tokens and addresses are shown only once.")
	}
	return e.done("Deleted member %s.", person)
}
