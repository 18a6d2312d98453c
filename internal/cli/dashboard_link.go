package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func linkScope(l client.DashboardLink) string {
	switch {
	case l.Device != "":
		return "device " + l.Device
	case l.Group != "":
		return "group " + l.Group
	}
	return "all devices that its maker sees"
}

// findLink returns the ID of a link, given its ID or its name. A name must match only one link.
func (r *remote) findLink(c *cobra.Command, dashboard, given string) (string, error) {
	all, err := r.api().ListDashboardLinks(c.Context(), r.org, dashboard)
	if err != nil {
		return "", err
	}
	var named []string
	for _, l := range all.Items {
		if l.ID == given {
			return given, nil
		}
		if l.Name == given {
			named = append(named, l.ID)
		}
	}
	switch len(named) {
	case 0:
		return given, nil // the server says that there is none
	case 1:
		return named[0], nil
	}
	return "", usage(c, "%d links are called %q; use the ID from keepmq dashboard link list", len(named), given)
}

func dashboardLinkCreate(e *env) *cobra.Command {
	var terms client.DashboardLinkTerms
	var expires string
	c := newCommand("create DASHBOARD", "Create a read-only link; its address is shown once", args(1, 1))
	c.Flags().StringVar(&terms.Name, "name", "", "who or what it is for")
	c.Flags().StringVar(&terms.Group, "group", "", "show only the devices of this group")
	c.Flags().StringVar(&terms.Device, "device", "", "show a dashboard for a type for this device only")
	c.Flags().StringVar(&expires, "expires", "30d", "how long it works, or its last day; at most 366 days")
	sites := c.Flags().StringArray("embed", nil, "let this site, as https://HOST[:PORT], show it in a frame; may be repeated")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		d, err := r.findDashboard(ctx, a[0])
		if err != nil {
			return err
		}
		if terms.Expires, err = parseUntil(expires, time.Now()); err != nil {
			return err
		}
		terms.Embed = strings.Join(*sites, " ")
		return answerOf(r.api().CreateDashboardLink(ctx, r.org, d.ID, terms)).print(e, func(l client.DashboardLink) error {
			return e.facts("Link", l.ID, "Shows", linkScope(l), "Expires", day(l.Expires), "Embedded in", l.Embed, "Address", l.URL)
		})
	})
}

func dashboardLinkList(e *env) *cobra.Command {
	c := newCommand("list DASHBOARD", "List the links that have not expired", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		d, err := r.findDashboard(ctx, a[0])
		if err != nil {
			return err
		}
		head := []string{"ID", "NAME", "SHOWS", "CREATED", "EXPIRES", "EMBEDDED IN", "STATE"}
		return listOf(r.api().ListDashboardLinks(ctx, r.org, d.ID)).printTable(e, head, func(l client.DashboardLink) []string {
			linkState := "open"
			if l.Problem != "" {
				linkState = "stopped: " + l.Problem
			}
			return []string{l.ID, l.Name, linkScope(l), day(l.Created), day(l.Expires), l.Embed, linkState}
		})
	})
}

func dashboardLinkRevoke(e *env) *cobra.Command {
	c := alias("revoke", newCommand("delete DASHBOARD LINK", "Revoke a link", args(2, 2)))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		d, err := r.findDashboard(ctx, a[0])
		if err != nil {
			return err
		}
		id, err := r.findLink(c, d.ID, a[1])
		if err != nil {
			return err
		}
		if err := r.api().RevokeDashboardLink(ctx, r.org, d.ID, id); err != nil {
			return err
		}
		return e.done("Revoked link %s.", a[1])
	})
}
