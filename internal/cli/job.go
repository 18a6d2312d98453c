package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/duration"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/device/bulk"
)

func jobCommand(e *env) *cobra.Command {
	return group("job", "Bulk actions on devices",
		jobCreate(e), jobList(e), jobShow(e),
		actionCommand(e, "cancel ID", "Cancel the rest of a job", op.CancelDeviceJob, "Cancelled job %s."))
}

// jobProgress says how far the job is.
func jobProgress(j client.DeviceJob) string {
	s := fmt.Sprint(j.Done + j.Failed)
	if j.Total > 0 {
		s += fmt.Sprintf(" of %d", j.Total)
	}
	if j.Failed > 0 {
		s += fmt.Sprintf(", %d failed", j.Failed)
	}
	return s
}

func (e *env) printJob(j client.DeviceJob) error {
	err := e.facts("Job", j.ID, "Action", j.Action, "State", j.State, "Problem", j.Problem, "Devices", jobProgress(j), "Note", j.Note)
	if err != nil || len(j.Failures) == 0 {
		return err
	}
	rows := mapped(j.Failures, func(f client.DeviceFailure) []string { return []string{f.Type, f.ID, f.Message} })
	return e.table([]string{"TYPE", "ID", "WHY"}, rows)
}

func jobCreate(e *env) *cobra.Command {
	var all bool
	var in client.NewDeviceJob
	var life time.Duration
	c := newCommand("create disable|enable|lock|delete|erase|group|restart [TYPE:ID...]",
		"Start a bulk action on named or matching devices", args(1, 1001))
	c.Long = "Start a bulk action on the named devices or, without names, on all that match the flags.\n" +
		"It runs in the background with your current permissions; keepmq job show reports progress."
	c.Example = "  keepmq job create disable --type pump --prefix hall-\n  keepmq job create group --into third-floor sensor:s1 sensor:s2\n" +
		"  keepmq job create lock --group stolen --reason 'stolen, call +1 555 0100'"
	dryRun, yes, wait := dryRunFlag(c), yesFlag(c), jobWaitFlag(c)
	f := c.Flags()
	f.BoolVar(&all, "all", false, "with all devices of the organisation")
	f.StringVar(&in.Filter.Type, "type", "", "devices of this type")
	f.StringVar(&in.Filter.Prefix, "prefix", "", "devices whose id has this prefix")
	f.StringVar(&in.Filter.Gateway, "gateway", "", "devices behind this gateway, given as TYPE:ID")
	f.StringVar(&in.Filter.Group, "group", "", "devices in this resource group")
	f.StringVar(&in.Filter.State, "state", "", "only devices that are online, offline, refused, disabled, in alarm, connected or away")
	whereFlag(c, &in.Filter.Where, "devices that meet this condition")
	f.StringVar(&in.Filter.Search, "search", "", "devices that keepmq device list --search finds")
	f.StringVar(&in.Group, "into", "", "the resource group to add them to")
	f.StringVar(&in.Reason, "reason", "", "the reason, which locked clients see")
	f.Var(duration.NewFlag(&life, 0), "expires", "how long they are locked out, for example 24h (default: until the lock is deleted)")
	return withRun(c, func(ctx context.Context, a []string) error {
		in.Action = a[0]
		if life != 0 {
			in.Until = time.Now().Add(life).UTC()
		}
		found := in.Filter != (client.DeviceFilter{})
		var fields explicit
		switch {
		case len(a) > 1 && (found || all):
			return usage(c, "give device names or a filter, not both")
		case len(a) > 1:
			for _, name := range a[1:] {
				typ, id, ok := strings.Cut(name, ":")
				if !ok {
					return usage(c, "a device is named as TYPE:ID, not %q", name)
				}
				in.Devices = append(in.Devices, client.DeviceName{Type: typ, ID: id})
			}
		case !found && !all:
			return usage(c, "give device names, a filter, or --all")
		default:
			fields = explicit{"filter": in.Filter} // an empty one stands for all devices
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		if *dryRun || e.asks(*yes) {
			err := e.previewJob(ctx, r.apiWith(fields), r.org, in, *dryRun)
			if err != nil || *dryRun {
				return err
			}
		}
		j, err := r.apiWith(fields).CreateDeviceJob(ctx, r.org, in)
		if err == nil && *wait {
			return e.awaitJob(ctx, r, j.ID)
		}
		return answerOf(j, err).print(e, func(j client.DeviceJob) error {
			e.note("To see its progress: keepmq job show %s", j.ID)
			return e.printJob(j)
		})
	})
}

// previewJob prints the devices of a job or, unless it is a dry run, asks whether to start it.
func (e *env) previewJob(ctx context.Context, api *client.Client, org string, in client.NewDeviceJob, dryRun bool) error {
	chosen, err := api.PreviewDeviceJob(ctx, org, in)
	if err != nil {
		return err
	}
	action := in.Action
	if action == bulk.Group {
		action = "add to the group " + in.Group
	}
	if dryRun {
		return e.printDryRun(action, chosen)
	}
	question := fmt.Sprintf("Really %s %s?", action, sampleOf(chosen))
	if action == bulk.Delete || action == bulk.Erase {
		return e.confirmed(question, "nothing was deleted")
	}
	return e.agreed(question, "nothing was changed")
}

func jobWaitFlag(c *cobra.Command) *bool {
	return c.Flags().Bool("wait", false, "wait until the job ends, and fail unless it is done without failures")
}

func jobShow(e *env) *cobra.Command {
	c := newCommand("show ID", "Show a job's progress and failures", args(1, 1))
	wait := jobWaitFlag(c)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if *wait {
			return e.awaitJob(ctx, r, a[0])
		}
		return answerOf(r.api().GetDeviceJob(ctx, r.org, a[0])).print(e, e.printJob)
	})
}

// awaitJob prints a job once it has ended. It outlasts a restart of the server, but not a minute without an answer.
func (e *env) awaitJob(ctx context.Context, r *remote, id string) error {
	bar := e.errw.Progress("Working")
	j := client.DeviceJob{State: bulk.Running}
	pause := sleep.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	var err error
	for err == nil && j.State == bulk.Running {
		pause.Wait(ctx) // if ctx ends, the request says so
		_, err = pollUntil(ctx, time.Minute, time.Second, func() (answered bool, err error) {
			j, err = r.api().GetDeviceJob(ctx, r.org, id)
			return true, err
		})
		bar.Set(min(float64(j.Done+j.Failed)/float64(max(j.Total, 1)), 1))
	}
	bar.Clear()
	if err != nil {
		return hint("a job goes on without you; see: keepmq job show "+id, "wait for the job: %w", err)
	}
	if err := answerOf(j, nil).print(e, e.printJob); err != nil {
		return err
	}
	if j.State != bulk.Done || j.Failed > 0 {
		return fmt.Errorf("the job is %s: %s", j.State, jobProgress(j))
	}
	return nil
}

func jobList(e *env) *cobra.Command {
	head := []string{"ID", "ACTION", "MADE", "STATE", "DEVICES"}
	return pagedCommand(e, "list", "List jobs, latest first", op.ListDeviceJobs, head, func(j client.DeviceJob) []string {
		return []string{j.ID, j.Action, day(j.Created), j.State, jobProgress(j)}
	})
}
