package cli

import (
	"net/http"
	"strconv"
	"time"

	"github.com/spf13/cobra"
)

func alertCommand(e *env) *cobra.Command {
	return group("alert", "Alerts about unusual activity", alertList(e),
		alertState(e, "ack", "acknowledged", "Acknowledge an alert"),
		alertState(e, "resolve", "resolved", "Resolve an alert"), alertEmails(e))
}

type alert struct {
	ID      string    `json:"id"`
	Rule    string    `json:"rule"`
	Subject string    `json:"subject"`
	Summary string    `json:"summary"`
	State   string    `json:"state"`
	Count   int64     `json:"count"`
	Last    time.Time `json:"last"`
}

func alertList(e *env) *cobra.Command {
	var p page
	var state string
	c := &cobra.Command{
		Use: "list", Short: "List alerts, latest first", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			p.add("state", state)
			return show(c.Context(), e, r, org+"/alerts", &p, []string{"ID", "LAST", "STATE", "COUNT", "RULE", "SUBJECT", "SUMMARY"}, func(a alert) []string {
				return []string{a.ID, a.Last.UTC().Format(time.RFC3339), a.State, strconv.FormatInt(a.Count, 10), a.Rule, a.Subject, a.Summary}
			})
		},
	}
	p.flags(c)
	c.Flags().StringVar(&state, "state", "", "only those that are open, acknowledged or resolved")
	return c
}

func alertState(e *env, use, state, short string) *cobra.Command {
	return &cobra.Command{
		Use: use + " ID", Short: short, Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPatch, join(org+"/alerts", a[0]), map[string]any{"state": state}, func(a alert) error {
				return e.done("Alert %s is %s.", a.ID, a.State)
			})
		},
	}
}

func alertEmails(e *env) *cobra.Command {
	var none bool
	c := &cobra.Command{
		Use: "emails [ADDRESS...]", Short: "Show or set the e-mail addresses that get alerts", Args: args(0, 20),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			method, in := http.MethodGet, any(nil)
			if len(a) > 0 || none {
				method, in = http.MethodPut, map[string]any{"emails": append([]string{}, a...)}
			}
			type emails struct {
				Emails   []string `json:"emails"`
				Withheld string   `json:"withheld"`
			}
			return one(c.Context(), e, r, method, org+"/alert-emails", in, func(l emails) error {
				if len(l.Emails) == 0 {
					e.note("this organisation has no e-mail addresses for alerts")
				}
				e.noteWithheld("these addresses", l.Withheld)
				rows := make([][]string, 0, len(l.Emails))
				for _, address := range l.Emails {
					rows = append(rows, []string{address})
				}
				return e.table([]string{"ADDRESS"}, rows)
			})
		},
	}
	c.Flags().BoolVar(&none, "none", false, "to no address")
	return c
}
