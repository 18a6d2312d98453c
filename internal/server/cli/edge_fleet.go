package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/edge/hub"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

func edgeFleetCommand(e *env) *cobra.Command {
	return group("fleet", "Give a type or group one configuration, in phases", alias("create", fleetApply(e)), fleetStatus(e), fleetList(e), fleetDevices(e),
		fleetShow(e), fleetRevisions(e), fleetPreview(e), fleetAdopt(e), fleetDelete(e),
		fleetControl(e, "pause", "Change no more devices"), fleetControl(e, "resume", "Resume, and retry failed devices"),
		fleetControl(e, "back", "Return all devices to the previous revision"))
}

func (c orgCall) fleetPath(name string) string { return join(c.path+"/edge-fleets", name) }

func fleetApply(e *env) *cobra.Command {
	var change hub.EdgeFleetChange
	var priority int
	var window string
	c := &cobra.Command{
		Use: "apply NAME [FILE]", Short: "Create or change a fleet, and roll its template out", Args: args(1, 2),
		Long: "Create or change a fleet, and roll its template out. What you leave out stays as it is.",
		Example: "  keepmq edge fleet apply pumps pumps.yaml --type pump --dry-run\n" +
			"  keepmq edge fleet apply pumps pumps.yaml --type pump --phases 1,10%,100%",
		RunE: e.withOrg(func(c orgCall, a []string) (err error) {
			if len(a) == 2 {
				if change.Text, err = readTemplate(a[1]); err != nil {
					return err
				}
			}
			if c.Flags().Changed("priority") {
				change.Priority = &priority
			}
			if c.Flags().Changed("window") {
				change.Window = &window
			}
			if c.Flags().Changed("parallel") && change.Parallel < 1 {
				return usage(c.Command, "--parallel must be 1 or more")
			}
			var result client.EdgeFleetResult
			if err := c.remote.call(c.Context(), http.MethodPut, c.fleetPath(a[0]), change, &result); err != nil {
				return err
			}
			if err := e.result(result, func() error { return e.printFleetResult(a[0], result) }); err != nil {
				return err
			}
			if change.DryRun && result.Invalid > 0 && !change.SkipInvalid {
				return hint("set their variables, correct the template, or add --skip-invalid",
					"%d of %d devices cannot get it", result.Invalid, result.Matched)
			}
			return nil
		}),
	}
	usual, f := hub.DefaultFleetSettings(), c.Flags()
	f.StringVar(&change.Type, "type", "", "devices of this type")
	f.StringVar(&change.Group, "group", "", "devices in this resource group")
	f.IntVar(&priority, "priority", 0, "of several fleets that match a device, the highest has it")
	f.StringVar(&change.Phases, "phases", "", "rising counts or percentages of the devices (at first "+usual.Phases+")")
	f.StringVar(&change.Soak, "soak", "", "how long a changed device must stay healthy (at first "+usual.Soak+")")
	f.StringVar(&change.Timeout, "timeout", "", "how long a device may take to report (at first "+usual.Timeout+")")
	f.StringVar(&change.MaxFailures, "max-failures", "", "failed devices to tolerate, as a count or a percentage (at first "+usual.MaxFailures+")")
	f.StringVar(&window, "window", "", "when changes may start, as [DAYS] FROM-TO [ZONE]; UTC by default")
	f.IntVar(&change.Parallel, "parallel", 0, fmt.Sprintf("how many devices are on trial at a time (at first %d)", usual.Parallel))
	f.StringVar(&change.Comment, "comment", "", "what changed, and why")
	f.BoolVar(&change.Force, "force", false, "also take over devices that were configured by hand")
	f.BoolVar(&change.SkipInvalid, "skip-invalid", false, "go ahead without devices that lack a value or would get an invalid configuration")
	f.BoolVar(&change.DryRun, "dry-run", false, "only say what would happen")
	return c
}

// readTemplate reads a file, and refuses an empty one, which the server would take for no change.
func readTemplate(name string) (string, error) {
	text, err := readUpTo(name, 2*plan.MaxSize+2) // UTF-16 takes twice the room
	if err != nil {
		return "", err
	}
	if cleaned := plan.Clean(string(text)); strings.TrimSpace(cleaned) != "" {
		return cleaned, nil
	}
	return "", fmt.Errorf(`%s is empty; to read no sources, write "sources: []"`, name)
}

func countIfAny(n int64) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n)
}

func (e *env) printFleetResult(name string, r client.EdgeFleetResult) error {
	err := e.facts("Fleet", name, "Revision", countIfAny(r.Revision), "Devices", fmt.Sprint(r.Matched), "To change", fmt.Sprint(r.Changing),
		"Not checked yet", countIfAny(r.Unchecked), "Invalid", countIfAny(r.Invalid), "Configured by hand", countIfAny(r.Manual),
		"In other fleets", countIfAny(r.Overridden), "Without an agent", countIfAny(r.NoAgent))
	if err != nil {
		return err
	}
	if r.Revision > 0 {
		defer e.note("To follow it: keepmq edge fleet status %s --wait", name)
	}
	return e.printFleetDevices(r.Devices)
}

func (e *env) printFleetDevices(all []client.EdgeFleetDevice) error {
	if len(all) == 0 {
		return nil
	}
	var rows [][]string
	for _, d := range all {
		rows = append(rows, []string{d.Device, spaced(d.State), d.Reason})
	}
	fmt.Fprintln(e.out)
	return e.table([]string{"DEVICE", "STATE", "REASON"}, rows)
}

func fleetTarget(f client.EdgeFleet) string {
	var parts []string
	if f.Settings.Type != "" {
		parts = append(parts, "type "+f.Settings.Type)
	}
	if f.Settings.Group != "" {
		parts = append(parts, "group "+f.Settings.Group)
	}
	if f.Settings.Priority != 0 {
		parts = append(parts, fmt.Sprint("priority ", f.Settings.Priority))
	}
	return strings.Join(parts, ", ")
}

func fleetCounts(f client.EdgeFleet) string {
	var parts []string
	for _, state := range hub.FleetDeviceStates() {
		if n := f.Devices[state]; n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", spaced(state)))
		}
	}
	return first(strings.Join(parts, ", "), "none")
}

func (e *env) fleetFacts(f client.EdgeFleet) error {
	waits := f.WaitsFor
	if f.State == hub.Halted {
		waits = "you: keepmq edge fleet apply, resume or back"
	}
	sizes := strings.ReplaceAll(strings.Trim(fmt.Sprint(f.PhaseDevices), "[]"), " ", ", ")
	return e.facts("Fleet", f.Name, "For", fleetTarget(f), "Revision", fmt.Sprint(f.Revision), "State", f.State, "Reason", f.Reason,
		"Phase", fmt.Sprintf("%d of %d (%s devices)", f.Phase, len(f.PhaseDevices), sizes), "Devices", fleetCounts(f),
		"Soak", f.Settings.Soak, "Window", f.Settings.Window, "Waits for", waits)
}

// restartTime is how long a command that waits gives a server to come back.
const restartTime = time.Minute

// awaitFleet returns a fleet, with wait only once it waits for nothing.
func awaitFleet(ctx context.Context, r *remote, path string, wait bool) (client.EdgeFleet, error) {
	var answered time.Time
	for {
		var f client.EdgeFleet
		err := r.call(ctx, http.MethodGet, path, nil, &f)
		if err == nil {
			answered = time.Now()
		}
		restarting := errors.As(err, new(*url.Error)) && time.Since(answered) < restartTime
		if !restarting && (err != nil || !wait || f.WaitsFor == "") {
			return f, err
		}
		if !sleep.For(ctx, time.Second) {
			return f, ctx.Err()
		}
	}
}

func fleetStatus(e *env) *cobra.Command {
	var wait bool
	c := &cobra.Command{
		Use: "status NAME", Short: "Show the progress, and why devices do not have it", Args: args(1, 1),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			path := c.fleetPath(a[0])
			f, err := awaitFleet(c.Context(), c.remote, path, wait)
			if err != nil {
				return err
			}
			err = e.result(f, func() error { return errors.Join(e.fleetFacts(f), e.fleetProblems(c, f.Name)) })
			switch failed := f.Devices[hub.Failed] + f.Devices[hub.Invalid]; {
			case err != nil || !wait:
				return err
			case f.State != hub.Done:
				return fmt.Errorf("the fleet is %s", f.State)
			case failed > 0:
				return fmt.Errorf("%d of its devices failed or are invalid", failed)
			}
			return nil
		}),
	}
	c.Flags().BoolVar(&wait, "wait", false, "wait until it stops, and fail unless it is done without failed or invalid devices")
	return c
}

func (e *env) fleetProblems(c orgCall, name string) error {
	return one(c.Context(), e, c.remote, http.MethodGet, c.fleetPath(name)+"/devices?state=problems&limit=20", nil, func(l list[client.EdgeFleetDevice]) error {
		if l.Next != "" {
			defer e.note("there are more: keepmq edge fleet devices %s --state problems", name)
		}
		return e.printFleetDevices(l.Items)
	})
}

func fleetList(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the fleets, in the order in which they claim devices", Args: args(0, 0),
		RunE: e.withOrg(func(c orgCall, _ []string) error {
			head := []string{"FLEET", "FOR", "REVISION", "STATE", "DEVICES"}
			return showAll(c.Context(), e, c.remote, c.path+"/edge-fleets", head, func(f client.EdgeFleet) []string {
				return []string{f.Name, fleetTarget(f), fmt.Sprint(f.Revision), f.State, fleetCounts(f)}
			})
		}),
	}
}

func fleetDevices(e *env) *cobra.Command {
	var p page
	var only string
	c := &cobra.Command{
		Use: "devices NAME", Short: "List the devices of a fleet", Args: args(1, 1),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			p.add("state", strings.NewReplacer(" ", "_", "-", "_").Replace(strings.ToLower(only)))
			head := []string{"DEVICE", "AGENT", "STATE", "REASON"}
			return show(c.Context(), e, c.remote, c.fleetPath(a[0])+"/devices", &p, head, func(d client.EdgeFleetDevice) []string {
				agent := "offline"
				if d.Online {
					agent = "online"
				}
				return []string{d.Device, agent, spaced(d.State), d.Reason}
			})
		}),
	}
	p.flags(c)
	c.Flags().StringVar(&only, "state", "", "only those in this state, or problems for all with a reason")
	return c
}

func fleetRevisions(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "revisions NAME", Short: "List the revisions of a fleet's template", Args: args(1, 1),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			head := []string{"REVISION", "CREATED", "BY", "COMMENT"}
			return showAll(c.Context(), e, c.remote, c.fleetPath(a[0])+"/revisions", head, func(r client.EdgeFleetRevision) []string {
				return []string{fmt.Sprint(r.Number), day(r.Created), r.CreatedBy, r.Comment}
			})
		}),
	}
}

func fleetShow(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "show NAME [REVISION]", Short: "Print a fleet's template", Args: args(1, 2),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			path := join(c.fleetPath(a[0])+"/revisions", append(a, "latest")[1])
			return one(c.Context(), e, c.remote, http.MethodGet, path, nil, func(r client.EdgeFleetRevision) error {
				_, err := io.WriteString(e.out, r.Text) // YAML admits no escape characters
				return err
			})
		}),
	}
}

func fleetPreview(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "preview DEVICE [FILE]", Short: "Print what a template, or that of its fleet, gives a device", Args: args(1, 2),
		RunE: e.withOrg(func(c orgCall, a []string) (err error) {
			var in client.EdgeTemplate
			if len(a) == 2 {
				if in.Text, err = readTemplate(a[1]); err != nil {
					return err
				}
			}
			return one(c.Context(), e, c.remote, http.MethodPost, join(c.path+"/edge", a[0])+"/preview", in, func(x client.EdgeConfiguration) error {
				_, err := io.WriteString(e.out, x.Text)
				return err
			})
		}),
	}
}

func fleetAdopt(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "adopt DEVICE", Short: "Hand a device that was configured by hand to its fleet", Args: args(1, 1),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			return one(c.Context(), e, c.remote, http.MethodPost, join(c.path+"/edge", a[0])+"/adopt", nil, func(x client.EdgeVariables) error {
				return e.done("%s follows the fleet %s.", x.Device, x.Fleet)
			})
		}),
	}
}

func fleetDelete(e *env) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "delete NAME", Short: "Delete a fleet; its devices keep what they run, unless another fleet matches them", Args: args(1, 1),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			if err := e.sure(yes, "the fleet "+a[0]+" and its revisions"); err != nil {
				return err
			}
			if err := c.remote.call(c.Context(), http.MethodDelete, c.fleetPath(a[0]), nil, nil); err != nil {
				return err
			}
			return e.done("The fleet %s is deleted.", a[0])
		}),
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return c
}

func fleetControl(e *env, verb, short string) *cobra.Command {
	in := client.EdgeFleetControl{Do: verb}
	c := &cobra.Command{
		Use: verb + " NAME", Short: short, Args: args(1, 1),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			if len(a) == 2 {
				in.Revision, _ = strconv.ParseInt(a[1], 10, 32)
				if in.Revision < 1 {
					return usage(c.Command, "REVISION must be a number that keepmq edge fleet revisions shows")
				}
			}
			path := c.fleetPath(a[0])
			err := one(c.Context(), e, c.remote, http.MethodPost, path+"/control", in, e.fleetFacts)
			if err != nil || verb != "back" {
				return err
			}
			var newest client.EdgeFleetRevision
			if err := c.remote.call(c.Context(), http.MethodGet, path+"/revisions/latest", nil, &newest); err != nil {
				return err
			}
			e.note("%s.", newest.Comment) // it names the revision
			return nil
		}),
	}
	switch verb {
	case "resume":
		c.Flags().BoolVar(&in.SkipFailed, "skip-failed", false, "leave the failed and the invalid devices out")
	case "back":
		c.Use, c.Args = "back NAME [REVISION]", args(1, 2)
		c.Flags().BoolVar(&in.Now, "now", false, "do not wait for the maintenance window")
	}
	return c
}
