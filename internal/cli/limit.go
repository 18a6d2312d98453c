package cli

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func limitCommand(e *env) *cobra.Command {
	return group("limit", "Limits: what an organisation and its device types may use",
		limitList(e), limitSet(e), limitUnset(e), limitPreset(e), limitEvents(e))
}

// A limit has values that are numbers or words. Unlike client.Limit it keeps all their digits,
// and tells a usage of 0 from one that is not measured.
type limit struct {
	client.Limit
	Default   json.RawMessage `json:"default"`
	Set       json.RawMessage `json:"set"`
	Effective json.RawMessage `json:"effective"`
	Used      *int64          `json:"used"`
}

// A limited is whose limits a command is about: with nothing set, the organisation's.
type limited struct{ typ, kind, device, app, user, bridge string }

func (w limited) list(ctx context.Context, r *remote) (client.ListLimit, error) {
	switch {
	case w.device != "":
		typ, id, _ := strings.Cut(w.device, ":")
		return r.api().ListDeviceLimits(ctx, r.org, typ, id)
	case w.app != "":
		return r.api().ListAppLimits(ctx, r.org, w.app)
	case w.user != "":
		return r.api().ListUserLimits(ctx, r.org, w.user)
	case w.bridge != "":
		return r.api().ListBridgeLimits(ctx, r.org, w.bridge)
	case w.kind != "":
		return r.api().ListKindLimits(ctx, r.org, w.kind)
	case w.typ != "":
		return r.api().ListTypeLimits(ctx, r.org, w.typ)
	}
	return r.api().ListLimits(ctx, r.org)
}

func (w *limited) flags(c *cobra.Command) {
	c.Flags().StringVar(&w.typ, "type", "", "of this device type, instead of the organisation")
	c.Flags().StringVar(&w.kind, "all", "", "for all devices, gateways or applications, unless their type sets its own")
	c.MarkFlagsMutuallyExclusive("type", "all")
}

// client adds the flags that name one client.
func (w *limited) client(c *cobra.Command, what string) {
	c.Flags().StringVar(&w.device, "device", "", what+" this device, as TYPE:ID")
	c.Flags().StringVar(&w.app, "app", "", what+" this API key")
	c.Flags().StringVar(&w.user, "user", "", what+" this MQTT user")
	c.MarkFlagsMutuallyExclusive("device", "app", "user")
}

// own adds the flags that name a client with limits of its own, beside those of flags.
func (w *limited) own(c *cobra.Command) {
	c.Flags().StringVar(&w.app, "app", "", "for this API key alone; only client.queue_full")
	c.Flags().StringVar(&w.user, "user", "", "for this MQTT user alone; only client.queue_full")
	c.Flags().StringVar(&w.bridge, "bridge", "", "for this bridge alone; only client.queue_full")
	c.MarkFlagsMutuallyExclusive("type", "all", "app", "user", "bridge")
}

// who returns the client that the flags name, as the API has it; "" is nobody.
func (w limited) who() string {
	switch {
	case w.device != "":
		return "device:" + w.device
	case w.app != "":
		return "application:" + w.app
	case w.user != "":
		return "user:" + w.user
	}
	return ""
}

// printLimits prints those limits of the latest answer that keep accepts, unless its request failed with err.
func (e *env) printLimits(err error, keep func(limit) bool) error {
	return answerOf(reread[list[limit]](e, err)).print(e, func(l list[limit]) error {
		var rows [][]string
		for _, i := range l.Items {
			used := ""
			if i.Used != nil {
				used = strconv.FormatInt(*i.Used, 10)
			}
			if keep(i) {
				rows = append(rows, []string{i.Name, limitValue(i.Effective), limitValue(i.Set), limitValue(i.Default), used, i.About})
			}
		}
		return e.table([]string{"LIMIT", "HOLDS", "SET", "DEFAULT", "USED", "ABOUT"}, rows)
	})
}

// limitValue shows a value of a limit; nothing is set is shown as a hyphen.
func limitValue(raw json.RawMessage) string {
	if len(raw) == 0 || string(raw) == "null" {
		return "-"
	}
	return strings.Trim(string(raw), `"`)
}

func limitList(e *env) *cobra.Command {
	var of limited
	c := newCommand("list", "List limits and current usage", args(0, 0))
	c.Long = "List each limit's effective, configured and default value, and its current usage. A device\n" +
		"type's limit is capped by its organisation's."
	c.Example = "  keepmq limit list\n  keepmq limit list --type sensor --json\n  keepmq limit list --device sensor:s1"
	of.flags(c)
	of.client(c, "show the limits and usage of")
	c.Flags().StringVar(&of.bridge, "bridge", "", "show the limits and usage of this bridge")
	c.MarkFlagsMutuallyExclusive("type", "all", "device", "app", "user", "bridge")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		_, err := of.list(ctx, r)
		return e.printLimits(err, func(limit) bool { return true })
	})
}

func limitPreset(e *env) *cobra.Command {
	c := newCommand("preset watson-standard|installation", "Apply a preset of limits to the organisation and its clients", args(1, 1))
	c.Long = "Apply a preset of limits to the organisation and its clients.\n\n" +
		"watson-standard matches the Watson IoT Platform's Standard plan, such as ten messages a\n" +
		"second per device, and leaves other limits unchanged.\n" +
		"installation resets all limits to the server's."
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		_, err := r.api().PresetLimits(ctx, r.org, client.LimitPreset{Name: a[0]})
		return e.printLimits(err, func(l limit) bool { return limitValue(l.Set) != "-" })
	})
}

func limitEvents(e *env) *cobra.Command {
	var q client.ListLimitEventsQuery
	var of limited
	c := newCommand("events", "List who reached which limit, latest first", args(0, 0))
	c.Flags().Int64Var(&q.Limit, "limit", 100, "show at most this many, 1 to 500")
	of.client(c, "only of")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		q.Who = of.who()
		head := []string{"LAST", "LIMIT", "VALUE", "OUTCOME", "TIMES", "WHO", "CLIENT", "FULL QUEUE"}
		found, err := r.pagedAPI().ListLimitEvents(ctx, r.org, q)
		defer e.noteFull(len(found.Items), q.Limit)
		return listOf(found, err).print(e, head, func(v client.LimitEvent) []string {
			full := ""
			if v.FullQueue.Principal != "" {
				full = v.FullQueue.Principal + " as " + v.FullQueue.Client
			}
			return []string{day(v.Last), v.Limit, itoa(v.Value), v.Outcome, itoa(v.Count), v.Principal, v.Client, full}
		})
	})
}

const maxLimits = 100 // in one command

func limitSet(e *env) *cobra.Command {
	var of limited
	c := newCommand("set NAME=VALUE…", "Set limits, effective at once", args(1, maxLimits))
	c.Long = "Set limits of an organisation (as a server administrator) or of a device type. A type can\n" +
		"only lower its organisation's limits.\n\n" +
		"An organisation chooses client.queue_full and client.session_expiry itself. A shorter expiry\n" +
		"ends the sessions that have been offline for longer. A longer one begins with a client's next connection."
	c.Example = "  keepmq limit set org.connections=5000 client.queue=1000\n  keepmq limit set --type sensor client.message_rate=10 client.queue_full=end_session\n" +
		"  keepmq limit set --all applications client.message_rate=20\n" +
		"  keepmq limit set --user archive client.queue_full=refuse\n  keepmq limit set client.session_expiry=7d"
	of.flags(c)
	of.own(c)
	discard := c.Flags().Bool("discard-history", false, "allow an org.history_bytes below its usage, so that old readings give way")
	return withRun(c, func(_ context.Context, a []string) error {
		change := map[string]any{}
		if *discard {
			change["discard_history"] = true
		}
		for _, arg := range a {
			name, value, ok := strings.Cut(arg, "=")
			if !ok || name == "" || value == "" {
				return usage(c, "%q is not NAME=VALUE", arg)
			}
			if _, twice := change[name]; twice {
				return usage(c, "%s is given twice", name)
			}
			change[name] = value // a word
			if n, err := strconv.ParseInt(value, 10, 64); err == nil {
				change[name] = n
			}
		}
		return e.changeLimits(c, of, change)
	})
}

func limitUnset(e *env) *cobra.Command {
	var of limited
	c := newCommand("unset NAME…", "Reset limits to their inherited values", args(1, maxLimits))
	c.Example = "  keepmq limit unset client.queue\n  keepmq limit unset --type sensor client.queue"
	of.flags(c)
	of.own(c)
	return withRun(c, func(_ context.Context, a []string) error {
		change := map[string]any{}
		for _, name := range a {
			change[name] = nil
		}
		return e.changeLimits(c, of, change)
	})
}

// changeLimits changes limits and shows what holds for those then.
func (e *env) changeLimits(c *cobra.Command, of limited, change map[string]any) error {
	r, err := e.inOrg(c.Context())
	if err != nil {
		return err
	}
	switch {
	case of.app != "":
		_, err = r.api().UpdateAppLimits(c.Context(), r.org, of.app, change)
	case of.user != "":
		_, err = r.api().UpdateUserLimits(c.Context(), r.org, of.user, change)
	case of.bridge != "":
		_, err = r.api().UpdateBridgeLimits(c.Context(), r.org, of.bridge, change)
	case of.kind != "":
		_, err = r.api().UpdateKindLimits(c.Context(), r.org, of.kind, change)
	case of.typ != "":
		_, err = r.api().UpdateTypeLimits(c.Context(), r.org, of.typ, change)
	default:
		e.noteShortenedBacklogs(c.Context(), r, change)
		_, err = r.api().UpdateLimits(c.Context(), r.org, change)
	}
	changed := func(l limit) bool { _, is := change[l.Name]; return is }
	return e.printLimits(err, changed)
}
