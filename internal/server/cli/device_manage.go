package cli

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// An asking is the flags of everything that devices are asked to do.
type asking struct {
	timeout  time.Duration
	override bool
}

func (k *asking) flags(c *cobra.Command) {
	c.Flags().DurationVar(&k.timeout, "timeout", time.Hour, "after this, devices that are not done have failed, 10s to 168h")
	c.Flags().BoolVar(&k.override, "override", false, "cancel the devices' running requests")
}

// ask asks devices of one type to do something.
func (k *asking) ask(e *env, c *cobra.Command, action string, parameters map[string]string, typ string, ids []string) error {
	r, org, err := e.inOrg(c.Context())
	if err != nil {
		return err
	}
	devices := make([]map[string]string, 0, len(ids))
	for _, id := range ids {
		devices = append(devices, map[string]string{"type": typ, "id": id})
	}
	in := map[string]any{"action": action, "devices": devices, "timeout_seconds": int(k.timeout / time.Second), "override": k.override}
	if len(parameters) > 0 {
		in["parameters"] = parameters
	}
	return one(c.Context(), e, r, http.MethodPost, org+"/requests", in, func(q request) error {
		return e.facts("Request", q.ID, "Devices", fmt.Sprint(q.Devices), "Until", day(q.Expires), "Next", "keepmq request show "+q.ID)
	})
}

func deviceAsk(e *env, use, short, action string) *cobra.Command {
	var k asking
	c := &cobra.Command{
		Use: use + " TYPE ID...", Short: short, Args: args(2, 501),
		Long: short + ".\n\nThe devices must be managed and say that they support it. The request completes when they reconnect.",
		RunE: func(c *cobra.Command, a []string) error { return k.ask(e, c, action, nil, a[0], a[1:]) },
	}
	k.flags(c)
	return c
}

type managed struct {
	Supports []string   `json:"supports"`
	Dormant  *time.Time `json:"dormant"`
	Active   time.Time  `json:"active"`
	Firmware struct {
		Version string `json:"version"`
		State   *int   `json:"state"`
		Update  *int   `json:"update_status"`
	} `json:"firmware"`
}

func deviceManagement(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "management TYPE ID", Short: "Show what a managed device supports, and its firmware", Args: args(2, 2),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodGet, join(org+"/devices", a...)+"/management", nil, func(m managed) error {
				until := "until it says otherwise"
				if m.Dormant != nil {
					until = "until " + day(*m.Dormant) + ", unless it says so again"
				}
				return e.facts("Managed", until, "Supports", strings.Join(m.Supports, " "), "Heard of", day(m.Active), "Firmware", m.Firmware.Version,
					"Download", stateName(m.Firmware.State, "idle", "downloading", "downloaded"), "Update", stateName(m.Firmware.Update, "done", "in progress", "out of memory",
						"connection lost", "not verified", "image not supported", "nothing at the URI"))
			})
		},
	}
}

// stateName returns the name of a number of the device management protocol.
func stateName(n *int, names ...string) string {
	if n == nil || *n < 0 || *n >= len(names) {
		return ""
	}
	return names[*n]
}

type location struct {
	Longitude float64    `json:"longitude"`
	Latitude  float64    `json:"latitude"`
	Elevation *float64   `json:"elevation,omitempty"`
	Accuracy  *float64   `json:"accuracy,omitempty"`
	Measured  *time.Time `json:"measured,omitempty"`
}

func deviceLocation(e *env) *cobra.Command {
	var p location
	c := &cobra.Command{
		Use: "location TYPE ID", Short: "Show or set a device's location", Args: args(2, 2),
		Example: "  keepmq device location pump p-7 --longitude=-0.25 --latitude 51.5",
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			method, in := http.MethodGet, any(nil)
			if set := c.Flags().Changed; set("longitude") || set("latitude") {
				if !set("longitude") || !set("latitude") {
					return usage(c, "--longitude and --latitude go together")
				}
				method, in = http.MethodPut, p
			}
			return one(c.Context(), e, r, method, join(org+"/devices", a...)+"/location", in, func(p location) error {
				at := ""
				if p.Measured != nil {
					at = day(*p.Measured)
				}
				return e.facts("Longitude", fmt.Sprint(p.Longitude), "Latitude", fmt.Sprint(p.Latitude), "Measured", at)
			})
		},
	}
	c.Flags().Float64Var(&p.Longitude, "longitude", 0, "degrees, WGS 84")
	c.Flags().Float64Var(&p.Latitude, "latitude", 0, "degrees, WGS 84")
	return c
}

type diagnostics struct {
	Log []struct {
		Message  string    `json:"message"`
		Severity int       `json:"severity"`
		Logged   time.Time `json:"logged"`
	} `json:"log"`
	ErrorCodes []struct {
		Code   int64     `json:"code"`
		Logged time.Time `json:"logged"`
	} `json:"error_codes"`
}

func deviceDiagnostics(e *env) *cobra.Command {
	var clear bool
	c := &cobra.Command{
		Use: "diagnostics TYPE ID", Short: "Show or clear a device's diagnostics of the last seven days", Args: args(2, 2),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			path := join(org+"/devices", a...) + "/diagnostics"
			if clear {
				if err := r.call(c.Context(), http.MethodDelete, path, nil, nil); err != nil {
					return err
				}
				return e.done("Cleared the diagnostics of %s %s.", a[0], a[1])
			}
			return one(c.Context(), e, r, http.MethodGet, path, nil, func(d diagnostics) error {
				rows := [][]string{}
				for _, x := range d.Log {
					rows = append(rows, []string{day(x.Logged), stateName(&x.Severity, "information", "warning", "error"), x.Message})
				}
				for _, x := range d.ErrorCodes {
					rows = append(rows, []string{day(x.Logged), "error code", fmt.Sprint(x.Code)})
				}
				return e.table([]string{"TIME", "WHAT", "MESSAGE"}, rows)
			})
		},
	}
	c.Flags().BoolVar(&clear, "clear", false, "clear the diagnostics")
	return c
}
