package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

func dashboardCommand(e *env) *cobra.Command {
	links := group("link", "Read-only links for people without an account", dashboardLinkCreate(e), dashboardLinkList(e), dashboardLinkRevoke(e))
	return group("dashboard", "Dashboards, and who sees them",
		dashboardList(e), dashboardShow(e), dashboardSet(e), alias("create", dashboardImport(e)),
		dashboardExport(e), dashboardDownload(e), dashboardShare(e), links, dashboardDelete(e))
}

// findDashboard returns the dashboard with an ID or a name.
func (r *remote) findDashboard(ctx context.Context, given string) (client.Dashboard, error) {
	all, err := r.api().ListDashboards(ctx, r.org)
	if err != nil {
		return client.Dashboard{}, err
	}
	var found []client.Dashboard
	for _, d := range all.Items {
		if d.ID == given {
			found = []client.Dashboard{d}
			break
		}
		if strings.EqualFold(d.Definition.Name, given) {
			found = append(found, d)
		}
	}
	switch len(found) {
	case 0:
		return client.Dashboard{}, errs.E(errs.NotFound, "dashboard %q not found; keepmq dashboard list shows them", given)
	case 1:
		return found[0], nil
	}
	return client.Dashboard{}, errs.E(errs.Invalid, "%d dashboards are called %q; use the ID from keepmq dashboard list", len(found), given)
}

func audienceWords(s client.DashboardSharing) string {
	switch {
	case s.Audience == dashboard.Private:
		return "only you"
	case s.Audience == dashboard.Org:
		return "the organisation"
	case len(s.Groups) == 0:
		return "those who see all devices"
	}
	return "groups " + strings.Join(s.Groups, ", ")
}

func dashboardList(e *env) *cobra.Command {
	c := newCommand("list", "List the dashboards that you see", args(0, 0))
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		return answerOf(r.api().ListDashboards(ctx, r.org)).print(e, func(l client.ListDashboard) error {
			if len(l.Items) == 0 {
				e.note("No dashboards. Build one in the console, or run keepmq dashboard import FILE.")
				return nil
			}
			head := []string{"ID", "NAME", "FOR TYPE", "PANELS", "SEEN BY"}
			return printPage(e, l.Items, "", head, func(d client.Dashboard) []string {
				return []string{d.ID, d.Definition.Name, d.Definition.Type, strconv.Itoa(len(d.Definition.Panels)), audienceWords(d.Sharing)}
			})
		})
	})
}

func (e *env) printDashboard(d client.Dashboard) error {
	for _, warning := range d.Warnings {
		e.note("warning: %s", warning)
	}
	return e.facts("Dashboard", d.ID, "Name", d.Definition.Name, "Seen by", audienceWords(d.Sharing), "Open", d.URL)
}

func dashboardShow(e *env) *cobra.Command {
	c := newCommand("show DASHBOARD", "Show a dashboard's address, and who sees it", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		d, err := r.findDashboard(ctx, a[0])
		if err != nil {
			return err
		}
		return answerOf(r.api().GetDashboard(ctx, r.org, d.ID)).print(e, e.printDashboard)
	})
}

func dashboardSet(e *env) *cobra.Command {
	c := newCommand("set DASHBOARD --name NAME", "Rename a dashboard; its links stay", args(1, 1))
	name := c.Flags().String("name", "", "the new name")
	_ = c.MarkFlagRequired("name") // the flag exists
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		d, err := r.findDashboard(ctx, a[0])
		if err != nil {
			return err
		}
		_, err = r.api().GetDashboard(ctx, r.org, d.ID)
		stored, err := reread[resource.Object](e, err)
		if err != nil {
			return err
		}
		api := r.apiSending(stored.Child("definition").With("name", *name))
		return answerOf(api.PutDashboard(ctx, r.org, d.ID, client.DashboardDefinition{})).print(e, e.printDashboard)
	})
}

// readDashboard reads a dashboard's file, or standard input for "-".
func readDashboard(c *cobra.Command, name string) (dashboard.Definition, error) {
	var file []byte
	var err error
	if name == "-" {
		file, err = io.ReadAll(io.LimitReader(c.InOrStdin(), dashboard.MaxFile+1))
	} else {
		file, err = readUpTo(name, dashboard.MaxFile)
	}
	if err != nil {
		return dashboard.Definition{}, err
	}
	return dashboard.Parse(file)
}

func dashboardImport(e *env) *cobra.Command {
	var replaced, name string
	c := newCommand("import FILE", "Create a dashboard from a JSON file, or from standard input with -", args(1, 1))
	c.Flags().StringVar(&replaced, "replace", "", "replace this dashboard, and keep its sharing and links")
	c.Flags().StringVar(&name, "name", "", "use this name instead of the file's")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		definition, err := readDashboard(c, a[0])
		if err != nil {
			return err
		}
		if name != "" {
			definition.Name = name
		}
		api := r.apiSending(definition)
		if replaced == "" {
			return answerOf(api.CreateDashboard(ctx, r.org, client.NewDashboard{})).print(e, e.printDashboard)
		}
		old, err := r.findDashboard(ctx, replaced)
		if err != nil {
			return err
		}
		return answerOf(api.PutDashboard(ctx, r.org, old.ID, client.DashboardDefinition{})).print(e, e.printDashboard)
	})
}

func dashboardExport(e *env) *cobra.Command {
	c := newCommand("export DASHBOARD", "Print a dashboard as JSON", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		d, err := r.findDashboard(ctx, a[0])
		if err != nil {
			return err
		}
		_, err = r.api().GetDashboard(ctx, r.org, d.ID)
		exact, err := reread[struct{ Definition json.RawMessage }](e, err)
		if err != nil {
			return err
		}
		return e.printJSON(exact.Definition)
	})
}

func dashboardShare(e *env) *cobra.Command {
	var everybody, private bool
	var groups []string
	c := newCommand("share DASHBOARD", "Set who sees a dashboard; each viewer sees only their own devices", args(1, 1))
	c.Flags().BoolVar(&everybody, "everybody", false, "with the whole organisation")
	c.Flags().StringSliceVar(&groups, "group", nil, "with the members who are limited to these groups, and no others; repeatable")
	c.Flags().BoolVar(&private, "private", false, "with nobody")
	c.MarkFlagsOneRequired("everybody", "group", "private")
	c.MarkFlagsMutuallyExclusive("everybody", "group", "private")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		before, err := r.findDashboard(ctx, a[0])
		if err != nil {
			return err
		}
		sharing := client.DashboardSharing{Audience: dashboard.Groups, Groups: groups}
		if everybody {
			sharing.Audience = dashboard.Org
		} else if private {
			sharing.Audience = dashboard.Private
		}
		return answerOf(r.api().ShareDashboard(ctx, r.org, before.ID, sharing)).print(e, func(d client.Dashboard) error {
			return e.done("%s is now seen by %s, instead of %s.", d.Definition.Name, audienceWords(d.Sharing), audienceWords(before.Sharing))
		})
	})
}

func dashboardDelete(e *env) *cobra.Command {
	c := newCommand("delete DASHBOARD", "Delete a dashboard and its links", args(1, 1))
	yes := yesFlag(c)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		d, err := r.findDashboard(ctx, a[0])
		if err != nil {
			return err
		}
		if err := e.sure(*yes, fmt.Sprintf("dashboard %q", d.Definition.Name)); err != nil {
			return err
		}
		if err := r.api().DeleteDashboard(ctx, r.org, d.ID); err != nil {
			return err
		}
		return e.done("Deleted dashboard %s.", d.Definition.Name)
	})
}

func linkScope(l client.DashboardLink) string {
	switch {
	case l.Device != "" && l.Group != "":
		return "device " + l.Device + " and group " + l.Group
	case l.Device != "":
		return "device " + l.Device
	case l.Group != "":
		return "group " + l.Group
	case len(l.Within) > 0:
		return "devices " + inGroups(true, l.Within)
	}
	return "all devices"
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
	c := newCommand("delete DASHBOARD LINK", "Revoke a link", args(2, 2))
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
