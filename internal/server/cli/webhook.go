package cli

import (
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"
)

func webhookCommand(e *env) *cobra.Command {
	return group("webhook", "Webhooks for alerts: your own, Slack, Teams, Discord and ntfy", webhookCreate(e), webhookEdit(e), webhookList(e),
		webhookTest(e), webhookDeliveries(e), webhookDelivery(e), webhookResend(e), webhookRotate(e), webhookDisable(e, "disable", true), webhookDisable(e, "enable", false),
		deletion(e, "webhook", "delete ID", "Delete a webhook and its pending deliveries", "webhooks"))
}

type webhook struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	URL         string `json:"url"`
	Severity    string `json:"severity"`
	Events      string `json:"events"`
	Disabled    bool   `json:"disabled"`
	Withheld    string `json:"withheld"`
	Secret      string `json:"secret"`
	Format      string `json:"format"`
	SkipCleared bool   `json:"skip_cleared"`
}

// noteWithheld says which details of alerts a destination does not get, if there are any.
func (e *env) noteWithheld(destination, withheld string) {
	if withheld != "" {
		e.note("Alerts to %s leave out the details that require: %s.", destination, withheld)
	}
}

func webhookCreate(e *env) *cobra.Command {
	var name, severity, events, format string
	var skipCleared bool
	c := &cobra.Command{
		Use: "create URL", Short: "Create a webhook; its secret is shown once", Args: args(1, 1),
		Example: "  keepmq webhook create https://example.com/keepmq\n" +
			"  keepmq webhook create https://ntfy.sh/TOPIC --format ntfy --severity high",
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			if name == "" {
				name = "webhook"
				if u, err := url.Parse(a[0]); err == nil && u.Hostname() != "" {
					name = u.Hostname()
				}
			}
			in := map[string]any{"name": name, "url": a[0], "severity": severity, "events": events}
			if format != "" {
				in["format"] = format
			}
			if skipCleared {
				in["skip_cleared"] = true
			}
			return one(c.Context(), e, r, http.MethodPost, org+"/webhooks", in, func(h webhook) error {
				e.noteWithheld("this webhook", h.Withheld)
				if h.Format != "" && h.Format != "standard" { // a chat service checks no signature
					e.note("To try it: keepmq webhook test %s", h.ID)
					return e.facts("Webhook", h.ID, "Name", h.Name, "URL", h.URL, "Format", h.Format)
				}
				return e.facts("Webhook", h.ID, "Name", h.Name, "URL", h.URL, "Secret", h.Secret)
			})
		},
	}
	c.Flags().StringVar(&name, "name", "", "the display name (default: the host)")
	c.Flags().StringVar(&severity, "severity", "low", "minimum severity: low, medium or high")
	c.Flags().StringVar(&events, "events", "", "events to send too, such as artifact.pushed,rollout.*")
	c.Flags().StringVar(&format, "format", "", "standard, slack, teams, discord or ntfy (default: slack or discord for their URLs, else standard)")
	c.Flags().BoolVar(&skipCleared, "skip-cleared", false, "send nothing when an alarm clears")
	return c
}

func webhookEdit(e *env) *cobra.Command {
	texts := map[string]*string{}
	var skipCleared bool
	c := &cobra.Command{
		Use: "edit ID", Aliases: []string{"update"}, Short: "Change a webhook", Args: args(1, 1),
		Example: "  keepmq webhook edit ID --skip-cleared=false",
		RunE: func(c *cobra.Command, a []string) error {
			in := map[string]any{}
			for name, text := range texts {
				if c.Flags().Changed(name) {
					in[name] = *text
				}
			}
			if c.Flags().Changed("skip-cleared") {
				in["skip_cleared"] = skipCleared
			}
			if len(in) == 0 {
				return usage(c, "give what to change, such as --severity high")
			}
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPatch, join(org+"/webhooks", a[0]), in, func(h webhook) error {
				e.noteWithheld("this webhook", h.Withheld)
				return e.done("Changed webhook %s.", h.ID)
			})
		},
	}
	for name, help := range map[string]string{
		"name": "the display name", "url": "where it posts", "severity": "minimum severity: low, medium or high",
		"events": "events to send too", "format": "standard, slack, teams, discord or ntfy",
	} {
		texts[name] = c.Flags().String(name, "", help)
	}
	c.Flags().BoolVar(&skipCleared, "skip-cleared", false, "send nothing when an alarm clears")
	return c
}

func webhookList(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List webhooks", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return showAll(c.Context(), e, r, org+"/webhooks", []string{"ID", "NAME", "URL", "DISABLED", "SEVERITY", "EVENTS", "WITHHELD", "FORMAT", "SKIP CLEARED"}, func(h webhook) []string {
				return []string{h.ID, h.Name, h.URL, strconv.FormatBool(h.Disabled), h.Severity, h.Events, h.Withheld, h.Format, strconv.FormatBool(h.SkipCleared)}
			})
		},
	}
}

type delivery struct {
	ID       string    `json:"id"`
	State    string    `json:"state"`
	Attempts int64     `json:"attempts"`
	Error    string    `json:"error"`
	Created  time.Time `json:"created"`
}

func webhookTest(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "test ID", Short: "Send a test to a webhook", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, join(org+"/webhooks", a[0])+"/test", nil, func(d delivery) error {
				return e.done("Queued delivery %s; check it with: keepmq webhook deliveries %s", d.ID, a[0])
			})
		},
	}
}

func webhookDeliveries(e *env) *cobra.Command {
	var p page
	c := &cobra.Command{
		Use: "deliveries ID", Short: "List a webhook's deliveries, latest first", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return show(c.Context(), e, r, join(org+"/webhooks", a[0])+"/deliveries", &p, []string{"ID", "CREATED", "STATE", "ATTEMPTS", "ERROR"}, func(d delivery) []string {
				return []string{d.ID, d.Created.UTC().Format(time.RFC3339), d.State, strconv.FormatInt(d.Attempts, 10), d.Error}
			})
		},
	}
	p.flags(c)
	return c
}

type sentDelivery struct {
	delivery
	Body string `json:"body"`
	Log  []struct {
		Number int64     `json:"number"`
		Made   time.Time `json:"made"`
		Millis float64   `json:"milliseconds"`
		Status int       `json:"status"`
		Error  string    `json:"error"`
	} `json:"log"`
}

func webhookDelivery(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "delivery ID DELIVERY", Short: "Show what was sent to a webhook, and what it answered each time", Args: args(2, 2),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodGet, join(join(org+"/webhooks", a[0])+"/deliveries", a[1]), nil, func(d sentDelivery) error {
				if err := e.facts("State", d.State, "Sent", d.Body); err != nil {
					return err
				}
				rows := make([][]string, 0, len(d.Log))
				for _, x := range d.Log {
					rows = append(rows, []string{strconv.FormatInt(x.Number, 10), x.Made.UTC().Format(time.RFC3339), strconv.FormatFloat(x.Millis, 'f', 0, 64) + " ms", strconv.Itoa(x.Status), x.Error})
				}
				return e.table([]string{"ATTEMPT", "MADE", "TOOK", "STATUS", "ERROR"}, rows)
			})
		},
	}
}

func webhookResend(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "resend ID DELIVERY", Short: "Retry a delivery now", Args: args(2, 2),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, join(join(org+"/webhooks", a[0])+"/deliveries", a[1])+"/resend", nil, func(d delivery) error {
				return e.done("Queued delivery %s again; check it with: keepmq webhook delivery %s %s", d.ID, a[0], d.ID)
			})
		},
	}
}

func webhookRotate(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "rotate ID", Short: "Replace a webhook's secret; the old one also signs for a day", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, join(org+"/webhooks", a[0])+"/secret", nil, func(h webhook) error {
				return e.facts("Secret", h.Secret)
			})
		},
	}
}

func webhookDisable(e *env, use string, disabled bool) *cobra.Command {
	return &cobra.Command{
		Use: use + " ID", Short: map[bool]string{true: "Pause a webhook", false: "Resume a webhook"}[disabled], Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPatch, join(org+"/webhooks", a[0]), map[string]any{"disabled": disabled}, func(h webhook) error {
				return e.done("Webhook %s is %sd.", h.ID, use)
			})
		},
	}
}
