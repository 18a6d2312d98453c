package cli

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
)

func limitCommand(e *env) *cobra.Command {
	return group("limit", "Limits: what an organisation and its device types may use",
		limitList(e), limitSet(e), limitUnset(e), limitPreset(e), limitEvents(e))
}

// A limit has values that are numbers or words.
type limit struct {
	Name      string          `json:"name"`
	About     string          `json:"about"`
	Default   json.RawMessage `json:"default"`
	Set       json.RawMessage `json:"set"`
	Effective json.RawMessage `json:"effective"`
	Used      *int64          `json:"used"`
}

// A limited is whose limits a command is about: with nothing set, the organisation's.
type limited struct{ typ, kind, device, app, user string }

// inLimits returns the server and the path of the limits of w.
func (e *env) inLimits(ctx context.Context, w limited) (*remote, string, error) {
	r, path, err := e.inOrg(ctx)
	switch {
	case w.device != "":
		typ, id, _ := strings.Cut(w.device, ":")
		path = join(path+"/devices", typ, id)
	case w.app != "":
		path = join(path+"/apps", w.app)
	case w.user != "":
		path = join(path+"/users", w.user)
	case w.kind != "":
		path = join(path+"/kinds", w.kind)
	case w.typ != "":
		path = join(path+"/types", w.typ)
	}
	return r, path + "/limits", err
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

// printLimits prints those limits that keep accepts.
func (e *env) printLimits(keep func(limit) bool) func(list[limit]) error {
	return func(l list[limit]) error {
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
	}
}

// limitValue shows a value of a limit; nothing is set is shown as a hyphen.
func limitValue(raw json.RawMessage) string {
	if len(raw) == 0 || string(raw) == "null" {
		return "-"
	}
	return strings.Trim(string(raw), `"`)
}
