package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/edge/command"
)

// edgePoll is how often a command asks while it waits for a device or for consent.
const edgePoll = 300 * time.Millisecond

// An edgeChange is the flags of a command that makes a new version.
type edgeChange struct {
	comment string
	noWait  bool
}

func (x *edgeChange) flags(c *cobra.Command) *cobra.Command {
	c.Flags().StringVar(&x.comment, "comment", "", "what changed, and why")
	c.Flags().BoolVar(&x.noWait, "no-wait", false, "do not wait until the device has tried it")
	return c
}

// send stores a version, and follows its trial while the device is online.
func (x *edgeChange) send(ctx context.Context, e *env, r *remote, path, text string) error {
	var v client.EdgeVersion
	if err := r.call(ctx, http.MethodPost, path+"/versions", client.EdgeConfiguration{Text: text, Comment: x.comment}, &v); err != nil {
		return err
	}
	e.note("Version %d is stored.", v.Number)
	var member client.EdgeVariables
	if r.call(ctx, http.MethodGet, path+"/variables", nil, &member) == nil && member.Manual && member.Fleet != "" { // older servers have no fleets
		e.note("The fleet %s leaves this device alone until you run: keepmq edge fleet adopt %s", member.Fleet, member.Device)
	}
	for waited := false; ; waited = true {
		var raw []byte
		var d client.EdgeDevice
		if err := r.call(ctx, http.MethodGet, path, nil, &raw); err != nil {
			return err
		}
		if err := json.Unmarshal(raw, &d); err != nil {
			return err
		}
		var failure error
		switch {
		case d.Wanted != v.Number:
			return fmt.Errorf("it was replaced by version %d", d.Wanted)
		case d.Progress == "rolled-back":
			failure = fmt.Errorf("version %d was rolled back: %s", v.Number, printable(d.Reason))
		case d.Progress == "applied" || x.noWait:
		case d.Online:
			time.Sleep(edgePoll)
			continue
		case waited:
			failure = hint("it rolls back unless it returns in time; keepmq edge status shows the result", "the device went offline")
		default:
			e.note("The device is offline, and gets it when it connects.")
		}
		if e.json {
			if err := e.printJSON(raw); err != nil {
				return err
			}
			return failure
		}
		if err := e.printEdge(d); err != nil {
			return err
		}
		return failure
	}
}

func edgeConfigure(e *env) *cobra.Command {
	var change edgeChange
	return change.flags(&cobra.Command{
		Use: "configure DEVICE FILE", Short: "Give a device a new configuration; it rolls back if that fails", Args: args(2, 2),
		Example: "  keepmq edge discover --device pump-7 192.168.1.0/24 > pump-7.yaml\n  keepmq edge configure pump-7 pump-7.yaml",
		RunE: func(c *cobra.Command, a []string) error {
			text, p, err := command.ReadPlan(a[1])
			if err != nil {
				return err
			}
			command.Warn(c, p)
			r, path, err := e.onEdge(c.Context(), a[0])
			if err != nil {
				return err
			}
			return change.send(c.Context(), e, r, path, text)
		},
	})
}

func edgeRollback(e *env) *cobra.Command {
	var change edgeChange
	return change.flags(&cobra.Command{
		Use: "rollback DEVICE VERSION", Short: "Send an earlier version again, as a new one", Args: args(2, 2),
		RunE: func(c *cobra.Command, a []string) error {
			var v client.EdgeVersion
			r, path, err := e.onEdge(c.Context(), a[0])
			if err == nil {
				err = r.call(c.Context(), http.MethodGet, join(path+"/versions", a[1]), nil, &v)
			}
			if err != nil {
				return err
			}
			change.comment = first(change.comment, fmt.Sprint("Back to version ", v.Number))
			return change.send(c.Context(), e, r, path, v.Text)
		},
	})
}

func edgeVersions(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "versions DEVICE", Short: "List the versions of a device's configuration", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, path, err := e.onEdge(c.Context(), a[0])
			if err != nil {
				return err
			}
			head := []string{"VERSION", "CREATED", "BY", "FROM", "COMMENT", "OUTCOME"}
			return showAll(c.Context(), e, r, path+"/versions", head, func(v client.EdgeVersion) []string {
				return []string{
					fmt.Sprint(v.Number),
					day(v.Created),
					v.CreatedBy,
					versionOrigin(v),
					v.Comment,
					strings.TrimSuffix(v.Outcome+": "+v.Reason, ": "),
				}
			})
		},
	}
}

func versionOrigin(v client.EdgeVersion) string {
	if v.Fleet == "" {
		return "by hand"
	}
	return fmt.Sprintf("fleet %s, revision %d", v.Fleet, v.Revision)
}

func edgeShow(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "show DEVICE [VERSION]", Short: "Print a device's configuration", Args: args(1, 2),
		RunE: func(c *cobra.Command, a []string) error {
			r, path, err := e.onEdge(c.Context(), a[0])
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodGet, join(path+"/versions", append(a, "latest")[1]), nil, func(v client.EdgeVersion) error {
				if v.Fleet != "" {
					e.note("Version %d is from the %s.", v.Number, versionOrigin(v))
				}
				_, err := io.WriteString(e.out, v.Text) // YAML admits no escape characters
				return err
			})
		},
	}
}
