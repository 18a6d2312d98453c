package cli

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/incident"
)

// incidents holds what all incident commands share.
type incidents struct {
	*env
	id      string
	allOrgs bool
}

func incidentCommand(e *env) *cobra.Command {
	x := &incidents{env: e}
	c := group("incident", "Contain a stolen credential, inform people, write the report",
		x.open(),
		x.list(),
		x.show(),
		x.set(),
		x.contain(),
		x.undo(),
		x.write("update TEXT", "updates", "Send an update to the people affected and to the status page", "Sent. The next update is due in 15 minutes."),
		x.write("note TEXT", "notes", "Add an internal note to the timeline", "Noted."),
		x.write("close [TEXT]", "close", "Close the incident with a last update",
			"Closed. Locks stay until you delete them. Next: keepmq incident report --to incident.zip"),
		x.report(),
		x.verifyReport(),
	)
	c.Example = "  keepmq incident open \"Stolen gateway\" --credential gateway-7\n  keepmq incident contain\n" +
		"  keepmq incident update \"Replaced on site\"\n  keepmq incident close\n  keepmq incident report --to incident.zip"
	c.PersistentFlags().StringVar(&x.id, "incident", "", "the incident's id (default: the open one, else the newest)")
	c.PersistentFlags().BoolVar(&x.allOrgs, "all-orgs", false, "an incident about a person in all organisations; for administrators")
	return c
}

// path returns the API path of the chosen incident, or of something below it.
func (e *incidents) path(ctx context.Context, below ...string) (*remote, string, error) {
	r, q, err := e.investigating(ctx, e.allOrgs)
	if err != nil {
		return nil, "", err
	}
	if e.id == "" {
		var l list[incident.Incident]
		switch err := r.call(ctx, http.MethodGet, "/incidents?"+q.Encode(), nil, &l); {
		case err != nil:
			return nil, "", err
		case len(l.Items) == 0:
			return nil, "", hint("keepmq incident open TITLE --credential CREDENTIAL starts one", "there is no incident")
		case len(l.Items) > 1 && l.Items[1].Closed.IsZero():
			return nil, "", hint("add --incident ID; keepmq incident list shows them", "several incidents are open")
		}
		e.id = l.Items[0].ID
	}
	return r, join("/incidents", append([]string{e.id}, below...)...) + "?" + q.Encode(), nil
}

func incidentState(x incident.Incident) string {
	if x.UpdateDue {
		return "open, update due"
	}
	return x.State()
}

func (e *incidents) print(x incident.Incident) error {
	return e.facts("Incident", x.ID, "Title", x.Title, "State", incidentState(x), "Credential", x.Credential, "Exposed since", day(x.Since),
		"Lead", x.LeadName, "Status page", x.StatusPage)
}

func (e *incidents) open() *cobra.Command {
	var credential string
	var since pastTime
	c := &cobra.Command{
		Use: "open TITLE --credential CREDENTIAL", Aliases: []string{"create"}, Short: "Open an incident and lead it", Args: args(1, 1),
		Long: "Open an incident and lead it. TITLE appears on the status page.\n\n" + credentialForms,
		RunE: func(c *cobra.Command, a []string) error {
			if credential == "" {
				return usage(c, "give --credential: the device, API key, user or person that was compromised")
			}
			r, q, err := e.investigating(c.Context(), e.allOrgs)
			if err != nil {
				return err
			}
			in := map[string]any{"title": a[0], "credential": credential, "since": since.Time}
			return one(c.Context(), e.env, r, http.MethodPost, "/incidents?"+q.Encode(), in, func(x incident.Incident) error {
				defer e.note("Nothing is locked yet. Next: keepmq incident contain")
				return e.print(x)
			})
		},
	}
	c.Flags().StringVar(&credential, "credential", "", "what was compromised")
	c.Flags().Var(&since, "since", "when the exposure began: a local time, a date, or how long ago (default 24h)")
	return c
}

func (e *incidents) list() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List incidents", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, q, err := e.investigating(c.Context(), e.allOrgs)
			if err != nil {
				return err
			}
			head := []string{"ID", "STATE", "OPENED", "TITLE", "CREDENTIAL", "LEAD"}
			return showAll(c.Context(), e.env, r, "/incidents?"+q.Encode(), head, func(x incident.Incident) []string {
				return []string{x.ID, incidentState(x), day(x.Opened), x.Title, x.Credential, x.LeadName}
			})
		},
	}
}

func (e *incidents) show() *cobra.Command {
	return &cobra.Command{
		Use: "show [ID]", Aliases: []string{"timeline"}, Short: "Show an incident with its steps and its timeline", Args: args(0, 1),
		RunE: func(c *cobra.Command, a []string) error {
			e.id = first(append(a, e.id)...)
			r, path, err := e.path(c.Context(), "dossier")
			if err != nil {
				return err
			}
			return one(c.Context(), e.env, r, http.MethodGet, path, nil, func(d incident.Dossier) error {
				if err := e.print(d.Incident); err != nil {
					return err
				}
				if len(d.Steps) > 0 {
					e.paragraph("Containment")
					if err := e.printSteps(d.Steps); err != nil {
						return err
					}
				}
				e.paragraph("Timeline")
				var rows [][]string
				for _, m := range d.Timeline {
					rows = append(rows, []string{m.Time.Local().Format(time.DateTime), m.Who, m.Kind, m.Text})
				}
				if err := e.table([]string{"TIME", "WHO", "EVENT", "DETAILS"}, rows); err != nil {
					return err
				}
				for _, gap := range d.Reach.Orgs[0].Gaps {
					e.paragraph("Incomplete: %s", gap)
				}
				return nil
			})
		},
	}
}

func (e *incidents) set() *cobra.Command {
	var lead string
	var since pastTime
	c := &cobra.Command{
		Use: "set", Short: "Hand the incident over, or move the start of the exposure", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			if lead == "" && since.IsZero() {
				return usage(c, "give --lead or --since")
			}
			r, path, err := e.path(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e.env, r, http.MethodPatch, path, map[string]any{"lead": lead, "since": since.Time}, e.print)
		},
	}
	c.Flags().StringVar(&lead, "lead", "", "e-mail address or id of the member who takes over")
	c.Flags().Var(&since, "since", "when the exposure began")
	return c
}

// write returns a command that posts a text below the incident.
func (e *incidents) write(use, below, short, done string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: args(strings.Count(use, " TEXT"), 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, path, err := e.path(c.Context(), below)
			if err != nil {
				return err
			}
			return one(c.Context(), e.env, r, http.MethodPost, path, map[string]string{"text": first(a...)}, func(incident.Incident) error {
				return e.done("%s", done)
			})
		},
	}
}
