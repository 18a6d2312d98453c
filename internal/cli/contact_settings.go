package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

const (
	hoursExample = `"Mon-Fri 08:00-18:00 Europe/Berlin"`
	oneWay       = "give exactly one of --email, --sms, --telegram, --pagerduty and --url; --url takes either --format or --template"
)

// contactFlags has the flags of contact create and contact set.
type contactFlags struct {
	client.NewContact
	pagerDuty, tokenStdin bool
}

func (x *contactFlags) add(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&x.Address, "email", "", "send e-mail to this address")
	f.StringVar(&x.Address, "sms", "", "send SMS through Twilio to this number, such as +4915112345678")
	f.StringVar(&x.Address, "telegram", "", "write to this Telegram chat: its id, or @channel")
	f.BoolVar(&x.pagerDuty, "pagerduty", false, "open and resolve incidents in PagerDuty")
	f.StringVar(&x.URL, "url", "", "post to this address; with --sms, --telegram or --pagerduty, use it in place of the service's")
	f.StringVar(&x.Format, "format", "", "with --url: standard, slack, teams, discord or ntfy (default: as the URL suggests)")
	f.StringVar(&x.Template, "template", "", "with --url: a file with the body to post")
	f.StringVar(&x.ContentType, "content-type", "", "with --template: its media type (default application/json)")
	f.StringVar(&x.Account, "account", "", "with --sms: Twilio's account SID")
	f.StringVar(&x.From, "from", "", "with --sms: the sender's number, name or messaging service SID")
	f.Int64Var(&x.DailyCap, "daily-cap", 0, "with --sms: the most messages in 24 hours (default 50)")
	f.BoolVar(&x.tokenStdin, "token-stdin", false, "read the token, the routing key or a template's Authorization header from standard input")
	f.StringVar(&x.Gets, "gets", "", "alarms (the default), KeepMQ's own alerts, all, or named: nothing but the rules that name it")
	f.StringSliceVar(&x.Groups, "group", nil, "only the alarms of devices in this group; repeatable")
	f.StringVar(&x.Where, "where", "", "only the alarms of devices that meet this condition; see: keepmq manual choose-devices")
	f.StringArrayVar(&x.Rules, "rule", nil, "only the alarms of this rule; repeatable")
	f.StringVar(&x.Severity, "severity", "", "minimum severity: low (the default), medium or high")
	f.StringVar(&x.Hours, "hours", "", "only in these hours, such as "+hoursExample)
	f.BoolVar(&x.SkipCleared, "skip-cleared", false, "send nothing when an alarm or another condition ends")
}

// complete checks the flags, sets the format that they imply, and reads the template.
func (x *contactFlags) complete(c *cobra.Command) error {
	f := c.Flags()
	for name := range strings.FieldsSeq("email sms telegram url format template content-type account from severity name") {
		if f.Changed(name) && strings.TrimSpace(c.Flag(name).Value.String()) == "" {
			return usage(c, "--%s is empty; give it a value, or leave it out", name)
		}
	}
	if f.Changed("daily-cap") && x.DailyCap < 1 {
		return usage(c, "--daily-cap must be at least 1; to send nothing, use keepmq contact disable")
	}
	for _, format := range []string{"email", "sms", "telegram", "pagerduty", "template"} {
		if !f.Changed(format) || format == "pagerduty" && !x.pagerDuty {
			continue
		}
		if x.Format != "" && x.Format != format {
			return usage(c, oneWay)
		}
		x.Format = format
	}
	if x.Template == "" {
		return nil
	}
	text, err := textfile.ReadText(x.Template)
	if err != nil {
		return err
	}
	if len(text) == 0 {
		return usage(c, "the file of --template is empty")
	}
	x.Template = string(text)
	return nil
}

func (x *contactFlags) readToken(e *env, needed bool) error {
	if !needed && !x.tokenStdin {
		return nil
	}
	token, err := e.secret(x.tokenStdin, "KEEPMQ_CONTACT_TOKEN", "service's token")
	x.Token = token.Reveal()
	return err
}

func contactCreate(e *env) *cobra.Command {
	var x contactFlags
	c := newCommand("create NAME", "Create a contact", args(1, 1))
	c.Long = "Give one of --email, --sms, --telegram, --pagerduty and --url. SMS, Telegram and PagerDuty need a token, which is\n" +
		"asked for, or read with --token-stdin or from KEEPMQ_CONTACT_TOKEN. An address that is no member's is asked to confirm."
	c.Example = "  keepmq contact create night-shift --email ops@example.com --group hamburg --severity high\n" +
		"  keepmq contact create on-call --pagerduty --gets named"
	x.add(c)
	return withRun(c, func(ctx context.Context, a []string) error {
		x.Name = a[0]
		if err := x.complete(c); err != nil {
			return err
		}
		if x.Address == "" && x.URL == "" && !x.pagerDuty {
			return usage(c, oneWay)
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		if err := x.readToken(e, slices.Contains([]string{"sms", "telegram", "pagerduty"}, x.Format)); err != nil {
			return err
		}
		return answerOf(r.api().CreateContact(ctx, r.org, x.NewContact)).print(e, e.printContact)
	})
}

// change returns a request that sets the given flags, and clears the settings that --remove names.
func (x *contactFlags) change(c *cobra.Command, remove []string) (in client.ContactChange, err error) {
	fields := resource.ObjectOf(x.NewContact) // without the empty ones
	for _, name := range remove {
		field := strings.ReplaceAll(name, "-", "_")
		var empty any = ""
		switch name {
		case "group", "rule":
			field, empty = name+"s", []string{}
		case "where", "hours", "url", "token", "content-type":
		default:
			return in, usage(c, "--remove takes group, where, rule, hours, url, token or content-type, not %q", name)
		}
		if fields.Has(field) {
			return in, usage(c, "either give %s or remove it", name)
		}
		fields.Set(field, empty)
	}
	err = fields.Decode(&in)
	in.Name, in.SkipCleared = unlessZero(x.Name), ifGiven(c, "skip-cleared", x.SkipCleared)
	return in, err
}

func contactSet(e *env) *cobra.Command {
	var x contactFlags
	c := newCommand("set NAME", "Change a contact", args(1, 1))
	c.Long = "What you do not give stays. --group and --rule replace the contact's lists."
	c.Example = "  keepmq contact set cook --hours " + hoursExample + "\n  keepmq contact set cook --remove group,hours"
	x.add(c)
	c.Flags().StringVar(&x.Name, "name", "", "a new name")
	remove := c.Flags().StringSlice("remove", nil, "remove group, where, rule, hours, url, token or content-type")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if err := x.complete(c); err != nil {
			return err
		}
		if err := x.readToken(e, false); err != nil {
			return err
		}
		in, err := x.change(c, *remove)
		if err != nil {
			return err
		}
		if isZero(in) {
			return usage(c, "give what to change, such as --severity high")
		}
		return answerOf(r.api().UpdateContact(ctx, r.org, a[0], in)).print(e, e.printContact)
	})
}
