package cli

import (
	"net/http"
	"time"

	"github.com/spf13/cobra"
)

func monitorCommand(e *env) *cobra.Command {
	return group("monitor", "Metrics tokens for Prometheus and similar tools", monitorList(e), monitorCreate(e), monitorDelete(e))
}

type monitor struct {
	Name    string     `json:"name"`
	Created time.Time  `json:"created"`
	Used    *time.Time `json:"used"`
	Token   string     `json:"token"`
}

func monitorList(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List metrics tokens", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			return showAll(c.Context(), e, r, "/monitors", []string{"NAME", "CREATED", "LAST HERE"}, func(m monitor) []string {
				last := "never"
				if m.Used != nil {
					last = m.Used.UTC().Format(time.RFC3339)
				}
				return []string{m.Name, m.Created.UTC().Format(time.RFC3339), last}
			})
		},
	}
}

func monitorCreate(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "create NAME", Short: "Create a metrics token and print it once", Args: args(1, 1),
		Example: "  keepmq monitor create prometheus --json | jq -r .token > /etc/prometheus/keepmq.token",
		RunE: func(c *cobra.Command, a []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			err = one(c.Context(), e, r, http.MethodPost, "/monitors", map[string]string{"name": a[0]}, func(m monitor) error {
				return e.facts("Monitor", m.Name, "Token", m.Token)
			})
			if err == nil && !e.json {
				e.note("The token is shown only once. Prometheus sends it with: authorization: {credentials_file: ...}")
			}
			return err
		},
	}
}

func monitorDelete(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Short: "Revoke a metrics token", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodDelete, join("/monitors", a[0]), nil, nil); err != nil {
				return err
			}
			return e.done("Deleted monitor %s.", a[0])
		},
	}
}
