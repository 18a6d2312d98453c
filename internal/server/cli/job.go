package cli

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

func jobCommand(e *env) *cobra.Command {
	return group("job", "Bulk actions on devices", jobCreate(e), jobList(e), jobShow(e), jobCancel(e))
}

type job struct {
	ID       string    `json:"id"`
	Action   string    `json:"action"`
	State    string    `json:"state"`
	Problem  string    `json:"problem"`
	Created  time.Time `json:"created"`
	Total    int64     `json:"total"`
	Done     int64     `json:"done"`
	Failed   int64     `json:"failed"`
	Failures []struct {
		Type, ID, Message string
	} `json:"failures"`
}

// progress says how far the job is.
func (j job) progress() string {
	s := fmt.Sprint(j.Done + j.Failed)
	if j.Total > 0 {
		s += fmt.Sprintf(" of %d", j.Total)
	}
	if j.Failed > 0 {
		s += fmt.Sprintf(", %d failed", j.Failed)
	}
	return s
}

func (e *env) printJob(j job) error {
	if err := e.facts("Job", j.ID, "Action", j.Action, "State", j.State, "Problem", j.Problem, "Devices", j.progress()); err != nil || len(j.Failures) == 0 {
		return err
	}
	var rows [][]string
	for _, f := range j.Failures {
		rows = append(rows, []string{f.Type, f.ID, f.Message})
	}
	return e.table([]string{"TYPE", "ID", "WHY"}, rows)
}

func jobCreate(e *env) *cobra.Command {
	var all bool
	var filter struct{ typ, prefix, gateway, group, state, search string }
	var into, reason string
	var life time.Duration
	c := &cobra.Command{
		Use:   "create disable|enable|lock|delete|erase|group|restart [TYPE:ID...]",
		Short: "Start a bulk action on named or matching devices", Args: args(1, 1001),
		Long: "Start a bulk action on the named devices or, without names, on all that match the flags.\n" +
			"It runs in the background with your current permissions; keepmq job show reports progress.",
		Example: "  keepmq job create disable --type pump --prefix hall-\n  keepmq job create group --into third-floor sensor:s1 sensor:s2\n" +
			"  keepmq job create lock --group stolen --reason 'stolen, call +1 555 0100'",
		RunE: func(c *cobra.Command, a []string) error {
			in := map[string]any{"action": a[0], "group": into, "reason": reason}
			if life != 0 {
				in["until"] = time.Now().Add(life).UTC()
			}
			found := filter.typ+filter.prefix+filter.gateway+filter.group+filter.state+filter.search != ""
			switch {
			case len(a) > 1 && (found || all):
				return usage(c, "give device names or a filter, not both")
			case len(a) > 1:
				var devices []map[string]string
				for _, name := range a[1:] {
					typ, id, ok := strings.Cut(name, ":")
					if !ok {
						return usage(c, "a device is named as TYPE:ID, not %q", name)
					}
					devices = append(devices, map[string]string{"type": typ, "id": id})
				}
				in["devices"] = devices
			case !found && !all:
				return usage(c, "give device names, a filter, or --all")
			default:
				in["filter"] = given(map[string]string{"type": filter.typ, "prefix": filter.prefix, "gateway": filter.gateway, "group": filter.group, "state": filter.state, "search": filter.search})
			}
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, org+"/device-jobs", in, func(j job) error {
				e.note("To see its progress: keepmq job show %s", j.ID)
				return e.printJob(j)
			})
		},
	}
	f := c.Flags()
	f.BoolVar(&all, "all", false, "with all devices of the organisation")
	f.StringVar(&filter.typ, "type", "", "devices of this type")
	f.StringVar(&filter.prefix, "prefix", "", "devices whose id has this prefix")
	f.StringVar(&filter.gateway, "gateway", "", "devices behind this gateway, given as TYPE:ID")
	f.StringVar(&filter.group, "group", "", "devices in this resource group")
	f.StringVar(&filter.state, "state", "", "only devices that are online, offline, refused, disabled, in alarm, connected or away")
	f.StringVar(&filter.search, "search", "", "devices that keepmq device list --search finds")
	f.StringVar(&into, "into", "", "the resource group to add them to")
	f.StringVar(&reason, "reason", "", "the reason, which locked clients see")
	f.DurationVar(&life, "for", 0, "how long they are locked out, for example 24h (default: until the lock is deleted)")
	return c
}

// given returns what is not empty.
func given(all map[string]string) map[string]string {
	maps.DeleteFunc(all, func(_, v string) bool { return v == "" })
	return all
}

func jobList(e *env) *cobra.Command {
	var p page
	c := &cobra.Command{
		Use: "list", Short: "List jobs, latest first", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return show(c.Context(), e, r, org+"/device-jobs", &p, []string{"ID", "ACTION", "MADE", "STATE", "DEVICES"}, func(j job) []string {
				return []string{j.ID, j.Action, day(j.Created), j.State, j.progress()}
			})
		},
	}
	p.flags(c)
	return c
}

func jobShow(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "show ID", Short: "Show a job's progress and failures", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodGet, join(org+"/device-jobs", a[0]), nil, e.printJob)
		},
	}
}

func jobCancel(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "cancel ID", Short: "Cancel the rest of a job", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodPost, join(org+"/device-jobs", a[0])+"/cancel", nil, nil); err != nil {
				return err
			}
			return e.done("Cancelled job %s.", a[0])
		},
	}
}
