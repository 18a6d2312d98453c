package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

const (
	contactTestWait = 30 * time.Second // for the first attempt
	contactTestPoll = 250 * time.Millisecond
)

func contactCommand(e *env) *cobra.Command {
	return group("contact", "Who is told of alarms and alerts, and how",
		contactCreate(e), contactSet(e), contactList(e), contactTest(e), contactDeliveries(e),
		showCommand(e, "show NAME", "Show a contact", op.GetContact, e.printContact),
		setCommand(e, "disable NAME", "Send a contact nothing", op.UpdateContact, &client.ContactChange{Disabled: new(true)}, e.printContact),
		setCommand(e, "enable NAME", "Send to a contact again", op.UpdateContact, &client.ContactChange{Disabled: new(false)}, e.printContact),
		deleteCommand(e, "delete NAME", "Delete a contact that no rule names", op.DeleteContact, "contact"))
}

// contactGets describes which notifications a contact has chosen.
func contactGets(x client.Contact) string {
	parts := []string{x.Gets}
	add := func(applies bool, text string) {
		if applies {
			parts = append(parts, text)
		}
	}
	add(x.Severity != "low", "from "+x.Severity)
	add(len(x.Groups) > 0, "group "+strings.Join(x.Groups, " or "))
	add(x.Where != "", "where "+x.Where)
	add(len(x.Rules) > 0, "rule "+strings.Join(x.Rules, " or "))
	add(x.Hours != "", x.Hours)
	add(x.Daily, "daily")
	add(x.SkipCleared, "not when cleared")
	return strings.Join(parts, ", ")
}

func contactState(x client.Contact) string {
	if x.Disabled || x.Problem == "" {
		return state(x.Disabled)
	}
	return first(x.Consent, "unreachable")
}

func (e *env) warnOfContact(x client.Contact) {
	if x.Problem != "" && !x.Disabled {
		e.note("Warning: %s gets nothing: %s", x.Label, x.Problem)
	}
	if x.Warning != "" {
		e.note("Warning: %s: %s", x.Label, x.Warning)
	}
}

func (e *env) printContact(x client.Contact) error {
	var dailyCap, token string
	takeIf(x.DailyCap > 0, &dailyCap, itoa(x.DailyCap))
	takeIf(x.HasToken, &token, "stored")
	err := e.facts("Contact", x.Label, "ID", x.ID, "Format", x.Format, "Address", x.Address, "URL", x.URL, "Account", x.Account, "From", x.From,
		"Daily cap", dailyCap, "Token", token, "Template", strings.Join(strings.Fields(x.Template), " "), "Content type", x.ContentType,
		"Gets", contactGets(x), "Events", x.Events, "State", contactState(x), "Secret", x.Secret)
	e.warnOfContact(x)
	e.noteWithheld("this contact", x.Withheld)
	return err
}

func contactList(e *env) *cobra.Command {
	c := newCommand("list", "List contacts, with webhooks and members' subscriptions", args(0, 0))
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		return answerOf(r.api().ListContacts(ctx, r.org)).print(e, func(l client.ListContact) error {
			err := printPage(e, l.Items, "", []string{"CONTACT", "FORMAT", "TO", "GETS", "STATE"}, func(x client.Contact) []string {
				if x.Origin == "subscription" { // commands take its ID, since it has no name
					return []string{x.ID, x.Format, x.Label + " (subscribed)", contactGets(x), contactState(x)}
				}
				return []string{x.Name, x.Format, first(x.Address, x.URL), contactGets(x), contactState(x)}
			})
			for _, x := range l.Items {
				e.warnOfContact(x)
			}
			return err
		})
	})
}

func contactTest(e *env) *cobra.Command {
	c := newCommand("test NAME", "Send a contact a test, and wait for the result", args(1, 1))
	c.Long = "It fails unless the first attempt succeeds within 30 seconds. An address that has not agreed to get e-mail\nis sent the request to confirm instead."
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		d, err := r.api().TestContact(ctx, r.org, a[0])
		if err != nil {
			return err
		}
		d, err = awaitAttempt(ctx, r, a[0], d)
		if err != nil {
			return err
		}
		if e.json {
			if err := e.printValue(d); err != nil {
				return err
			}
		}
		what := "test"
		takeIf(d.AsksConsent, &what, "request to confirm")
		switch {
		case d.State != "delivered":
			return hint("keepmq contact deliveries shows whether it is retried", "the %s did not reach %s: %s", what, a[0], first(d.Error, "it is "+d.State))
		case d.AsksConsent:
			return e.done("Sent %s the request to confirm its address instead of a test. It gets nothing else until it does.", a[0])
		}
		return e.done("Sent the test to %s.", a[0])
	})
}

// awaitAttempt returns a delivery once it was attempted or withdrawn, or as it is after contactTestWait.
func awaitAttempt(ctx context.Context, r *remote, contact string, d client.Delivery) (client.Delivery, error) {
	deadline := time.Now().Add(contactTestWait)
	for d.State == "waiting" && d.Error == "" && time.Now().Before(deadline) {
		if !sleep.For(ctx, contactTestPoll) {
			return d, ctx.Err()
		}
		latest, err := r.api().ListContactDeliveries(ctx, r.org, contact, client.ListContactDeliveriesQuery{})
		if err != nil {
			return d, err
		}
		if i := slices.IndexFunc(latest.Items, func(x client.Delivery) bool { return x.ID == d.ID }); i >= 0 {
			d = latest.Items[i]
		}
	}
	return d, nil
}

func contactDeliveries(e *env) *cobra.Command {
	var q client.ListContactDeliveriesQuery
	c := newCommand("deliveries NAME", "List a contact's deliveries, latest first", args(1, 1))
	pageFlags(c, &q.Limit, &q.After)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		head := []string{"ID", "CREATED", "STATE", "ATTEMPTS", "ERROR"}
		return listOf(r.pagedAPI().ListContactDeliveries(ctx, r.org, a[0], q)).printPage(e, head, func(d client.Delivery) []string {
			return []string{d.ID, day(d.Created), d.State, itoa(d.Attempts), d.Error}
		})
	})
}
