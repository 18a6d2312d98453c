package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
)

// A rule's form reads as a sentence: when CHANNEL of DEVICES is COMPARISON VALUE, tell PERSON. This file has its second half.

var comparisons = []choice{
	{"above", "above"}, {"below", "below"}, {"outside", "outside the range"}, {"equals", "equal to"},
	{"rate", "changing per minute by more than"}, {"silent", "silent (offline) for"},
}

// comparisonOf returns the values of the fields "is" and "value".
func comparisonOf(rule alarm.Rule) (is, value string) {
	switch {
	case rule.Above != nil && rule.Below != nil:
		return "outside", formNumber(rule.Below) + " to " + formNumber(rule.Above)
	case rule.Below != nil:
		return "below", formNumber(rule.Below)
	case rule.Equals != "":
		return "equals", rule.Equals
	case rule.Rate != nil:
		return "rate", formNumber(rule.Rate)
	case rule.Silent != 0:
		return "silent", formDuration(rule.Silent)
	}
	return "above", formNumber(rule.Above)
}

// postedComparison sets the rule's condition. An earlier form had a field for each comparison, and a request may still have those fields.
func postedComparison(r *http.Request, rule *alarm.Rule) error {
	if r.PostForm.Has("is") {
		return setComparison(rule, posted(r, "is"), "value", posted(r, "value"))
	}
	var mistakes iam.Mistakes
	for _, c := range comparisons {
		mistakes.Add(setComparison(rule, c.Value, c.Value, posted(r, c.Value)))
	}
	return mistakes.Err()
}

func setComparison(rule *alarm.Rule, is, field, text string) (err error) {
	if text == "" {
		return nil
	}
	switch is {
	case "above":
		rule.Above, err = optionalNumber(field, text)
	case "below":
		rule.Below, err = optionalNumber(field, text)
	case "outside":
		rule.Below, rule.Above, err = typedRange(field, text)
	case "equals":
		rule.Equals = text
	case "rate":
		rule.Rate, err = optionalNumber(field, text)
	case "silent":
		rule.Silent, err = typedSeconds(field, text)
	}
	return err
}

// rangePattern matches "2 to 8", "2..8" and "-20 - -15".
var rangePattern = regexp.MustCompile(`^(.*?\d)\s*(?i:to|and|\.\.+|…|–|-)\s*(.+)$`)

func typedRange(field, text string) (low, high *float64, err error) {
	if m := rangePattern.FindStringSubmatch(text); m != nil {
		first, firstErr := typedNumber(field, m[1])
		second, secondErr := typedNumber(field, m[2])
		if firstErr == nil && secondErr == nil {
			return new(min(first, second)), new(max(first, second)), nil
		}
	}
	return nil, nil, errs.E(errs.Invalid, "%s must be two numbers, such as 2 to 8", field)
}

// typedSeconds is typedDuration for whole seconds.
func typedSeconds(field, text string) (time.Duration, error) {
	d, err := typedDuration(field, text)
	if d%time.Second != 0 {
		return 0, errs.E(errs.Invalid, "%s must be a time in whole seconds", field)
	}
	return d, err
}

// An addressBook has everybody whom a rule can notify. A rule stores the names of contacts, and its form also accepts addresses and members.
type addressBook struct {
	contacts []*alert.Recipient
	members  []choice // their addresses, with their names
}

func (s *server) addressBook(ctx context.Context, actor iam.Actor, org auth.OrgID) (book addressBook, err error) {
	book.contacts, err = s.Alerts.Contacts(ctx, actor, org)
	if optional(err) != nil {
		return book, err
	}
	book.contacts = slices.DeleteFunc(book.contacts, func(c *alert.Recipient) bool { return c.Name == "" })
	members, _, err := s.registry.Members.Members(ctx, actor, org, iam.Page{Limit: maxChoices})
	for _, m := range members {
		if m.Email != "" && !m.Disabled {
			book.members = append(book.members, choice{m.Email, m.Name})
		}
	}
	return book, optional(err)
}

// nameFor returns the name of the contact that a text refers to. If there is none, it returns the address for which to create a contact.
func (b addressBook) nameFor(text string) string {
	if b.has(text) {
		return text
	}
	namesakes := slices.DeleteFunc(slices.Clone(b.members), func(m choice) bool { return !strings.EqualFold(m.Words, text) })
	if len(namesakes) == 1 {
		text = namesakes[0].Value
	}
	for _, c := range b.contacts {
		if c.Format == alert.Email && strings.EqualFold(c.Address, text) {
			return c.Name
		}
	}
	return text
}

func (b addressBook) has(name string) bool {
	return slices.ContainsFunc(b.contacts, func(c *alert.Recipient) bool { return c.Name == name })
}

// isNewAddress reports whether a result of nameFor needs a contact.
func (b addressBook) isNewAddress(name string) bool {
	return !b.has(name) && mail.CheckAddress(name) == nil
}

// textFor is the inverse of nameFor: a contact without a name of its own is shown by its address.
func (b addressBook) textFor(name string) string {
	for _, c := range b.contacts {
		if c.Name == name && c.IsUnnamed() && b.nameFor(c.Address) == name {
			return c.Address
		}
	}
	return name
}

// Proposals returns the suggestions for the recipient fields.
func (b addressBook) Proposals() (all []choice) {
	for _, c := range b.contacts {
		all = append(all, choice{Value: b.textFor(c.Name)})
	}
	for _, m := range b.members {
		if !b.has(b.nameFor(m.Value)) {
			all = append(all, m)
		}
	}
	return all
}

// renamed returns a policy in which each name is replaced.
func renamed(p alarm.Policy, replace func(string) string) alarm.Policy {
	p.Notify, p.Escalate = slices.Clone(p.Notify), slices.Clone(p.Escalate)
	for i, name := range p.Notify {
		p.Notify[i] = replace(name)
	}
	for i, step := range p.Escalate {
		p.Escalate[i].Contact = replace(step.Contact)
	}
	return p
}

// newAddresses returns the addresses in a policy that have no contact yet.
func (b addressBook) newAddresses(p alarm.Policy) (all []string) {
	renamed(p, func(name string) string {
		if b.isNewAddress(name) && !slices.Contains(all, strings.ToLower(name)) {
			all = append(all, strings.ToLower(name))
		}
		return name
	})
	return all
}

// saveWithContacts makes a contact for each new address in a rule, and then saves the rule. Such a contact gets only the alarms
// of rules that name it, and a stranger is asked to confirm first. If the rule is refused, the contacts are deleted again.
func (s *server) saveWithContacts(
	ctx context.Context, actor iam.Actor, org auth.OrgID, rule alarm.Rule, save func(alarm.Rule) (alarm.Rule, error),
) (saved alarm.Rule, err error) {
	book, err := s.addressBook(ctx, actor, org)
	if err != nil {
		return rule, err
	}
	made := map[string]string{} // names by address
	defer func() {
		if err == nil {
			return
		}
		for _, name := range made {
			if failed := s.Alerts.DeleteContact(context.WithoutCancel(ctx), actor, org, name); failed != nil {
				err = errors.Join(err, failed)
			}
		}
	}()
	for _, address := range book.newAddresses(rule.Policy) {
		name := alert.AddressPrefix + strings.ToLower(rand.Text()[:6])
		contact := alert.Contact{Org: org, Name: name, Format: alert.Email, Address: address, Gets: alert.GetsNamed, Severity: alert.Low}
		if _, _, err := s.Alerts.CreateContact(ctx, actor, contact); err != nil {
			return rule, err
		}
		made[address] = name
	}
	rule.Policy = renamed(rule.Policy, func(name string) string { return cmp.Or(made[strings.ToLower(name)], name) })
	return save(rule)
}
