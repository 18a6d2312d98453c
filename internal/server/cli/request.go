package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/textfile"
)

func requestCommand(e *env) *cobra.Command {
	return group("request", "Device management requests", requestCreate(e), requestList(e), requestShow(e), requestCancel(e), requestDelete(e))
}

type request struct {
	ID      string    `json:"id"`
	Action  string    `json:"action"`
	Maker   string    `json:"maker"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	Devices int       `json:"devices"`
	Running int       `json:"running"`
}

func requestCreate(e *env) *cobra.Command {
	var k asking
	var set []string
	c := &cobra.Command{
		Use: "create ACTION TYPE ID...", Short: "Send a custom action to devices", Args: args(3, 502),
		Long: "Ask managed devices to do something. ACTION is BUNDLE/ACTION of one of the\norganisation's own: keepmq bundle list. For restarts and firmware there are\n" +
			"keepmq device reboot, keepmq device reset and keepmq firmware.",
		Example: "  keepmq request create lamp/blink sensor s1 s2 --set times=3",
		RunE: func(c *cobra.Command, a []string) error {
			parameters := map[string]string{}
			for _, s := range set {
				name, value, ok := strings.Cut(s, "=")
				if !ok || name == "" {
					return usage(c, "--set takes NAME=VALUE, not %q", s)
				}
				parameters[name] = value
			}
			return k.ask(e, c, a[0], parameters, a[1], a[2:])
		},
	}
	k.flags(c)
	c.Flags().StringArrayVar(&set, "set", nil, "a parameter, as NAME=VALUE; repeatable")
	return c
}

func requestList(e *env) *cobra.Command {
	var p page
	c := &cobra.Command{
		Use: "list", Short: "List requests to devices, latest first", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return show(c.Context(), e, r, org+"/requests", &p, []string{"ID", "ACTION", "MADE", "DONE"}, func(q request) []string {
				return []string{q.ID, q.Action, day(q.Created), fmt.Sprintf("%d of %d", q.Devices-q.Running, q.Devices)}
			})
		},
	}
	p.flags(c)
	return c
}

type progress struct {
	Type    string    `json:"type"`
	ID      string    `json:"id"`
	Status  string    `json:"status"`
	Message string    `json:"message"`
	Updated time.Time `json:"updated"`
}

func requestShow(e *env) *cobra.Command {
	var p page
	c := &cobra.Command{
		Use: "show ID", Short: "Show a request's status for each device", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return show(c.Context(), e, r, join(org+"/requests", a[0])+"/devices", &p, []string{"TYPE", "ID", "STATUS", "SINCE", "WHY"}, func(x progress) []string {
				return []string{x.Type, x.ID, x.Status, day(x.Updated), x.Message}
			})
		},
	}
	p.flags(c)
	return c
}

func requestCancel(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "cancel ID", Short: "Cancel a request; devices finish what they have started", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodPost, join(org+"/requests", a[0])+"/cancel", nil, nil); err != nil {
				return err
			}
			return e.done("Request %s is cancelled.", a[0])
		},
	}
}

func requestDelete(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "delete ID", Short: "Delete a request", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodDelete, join(org+"/requests", a[0]), nil, nil); err != nil {
				return err
			}
			return e.done("Deleted request %s.", a[0])
		},
	}
}

func bundleCommand(e *env) *cobra.Command {
	return group("bundle", "Custom device management actions", bundleSet(e), bundleList(e), bundleDelete(e))
}

type bundle struct {
	ID      string                       `json:"id"`
	Version string                       `json:"version"`
	Actions map[string][]json.RawMessage `json:"actions"`
}

func (b bundle) row() []string {
	var names []string
	for name := range b.Actions {
		names = append(names, b.ID+"/"+name)
	}
	slices.Sort(names)
	return []string{b.ID, b.Version, strings.Join(names, " ")}
}

func bundleSet(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "set ID FILE", SuggestFor: []string{"create"}, Short: "Create or replace a bundle of actions", Args: args(2, 2),
		Long: "Create or replace a bundle of actions, from a JSON file such as\n\n" +
			`  {"actions": {"blink": [{"name": "times", "pattern": "[0-9]+", "required": true}]}}` +
			"\n\nDevices must list the bundle as supported.",
		RunE: func(c *cobra.Command, a []string) error {
			text, err := textfile.ReadText(a[1])
			if err != nil {
				return err
			}
			if !json.Valid(text) {
				return usage(c, "%s is not JSON", a[1])
			}
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPut, join(org+"/action-bundles", a[0]), json.RawMessage(text), func(b bundle) error {
				return e.facts("Bundle", b.ID, "Actions", b.row()[2])
			})
		},
	}
}

func bundleList(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the bundles and their actions", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return showAll(c.Context(), e, r, org+"/action-bundles", []string{"ID", "VERSION", "ACTIONS"}, bundle.row)
		},
	}
}

func bundleDelete(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "delete ID", Short: "Delete a bundle; running requests continue", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodDelete, join(org+"/action-bundles", a[0]), nil, nil); err != nil {
				return err
			}
			return e.done("Bundle %s is deleted.", a[0])
		},
	}
}
