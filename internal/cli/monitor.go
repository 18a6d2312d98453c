package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func monitorCommand(e *env) *cobra.Command {
	return group("monitor", "Metrics tokens for Prometheus and similar tools", monitorList(e), monitorCreate(e), monitorDelete(e))
}

func monitorList(e *env) *cobra.Command {
	c := newCommand("list", "List metrics tokens", args(0, 0))
	return e.withServer(c, func(ctx context.Context, r *remote, _ []string) error {
		head := []string{"NAME", "CREATED", "LAST HERE"}
		return listOf(r.api().ListMonitors(ctx)).print(e, head, func(m client.Monitor) []string {
			last := "never"
			if !m.Used.IsZero() {
				last = m.Used.UTC().Format(time.RFC3339)
			}
			return []string{m.Name, m.Created.UTC().Format(time.RFC3339), last}
		})
	})
}

func monitorCreate(e *env) *cobra.Command {
	c := newCommand("create NAME", "Create a metrics token and print it once", args(1, 1))
	c.Example = "  keepmq monitor create prometheus --json | jq -r .token > /etc/prometheus/keepmq.token"
	return e.withServer(c, func(ctx context.Context, r *remote, a []string) error {
		created := answerOf(r.api().CreateMonitor(ctx, client.CreateMonitorRequest{Name: a[0]}))
		err := created.print(e, func(m client.MonitorWithToken) error {
			return e.facts("Monitor", m.Name, "Token", m.Token)
		})
		if err == nil && !e.json {
			e.note("The token is shown only once. Prometheus sends it with: authorization: {credentials_file: ...}")
		}
		return err
	})
}

func monitorDelete(e *env) *cobra.Command {
	c := newCommand("delete NAME", "Revoke a metrics token", args(1, 1))
	return e.withServer(c, func(ctx context.Context, r *remote, a []string) error {
		if err := r.api().DeleteMonitor(ctx, a[0]); err != nil {
			return err
		}
		return e.done("Deleted monitor %s.", a[0])
	})
}
