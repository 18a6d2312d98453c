package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/duration"
)

// An asking is the flags of everything that devices are asked to do.
type asking struct {
	timeout  time.Duration
	override bool
}

func (k *asking) flags(c *cobra.Command) {
	c.Flags().Var(duration.NewFlag(&k.timeout, time.Hour), "timeout", "after this, devices that are not done have failed, 10s to 7d")
	c.Flags().BoolVar(&k.override, "override", false, "cancel the devices' running requests")
}

// ask asks devices of one type to do something.
func (k *asking) ask(e *env, c *cobra.Command, action string, parameters map[string]string, typ string, ids []string) error {
	r, err := e.inOrg(c.Context())
	if err != nil {
		return err
	}
	in := client.NewRequest{Action: action, TimeoutSeconds: int64(k.timeout / time.Second), Override: k.override}
	for _, id := range ids {
		in.Devices = append(in.Devices, client.DeviceName{Type: typ, ID: id})
	}
	if len(parameters) > 0 {
		in.Parameters = parameters
	}
	created := answerOf(r.apiWith(explicit{"timeout_seconds": 0}).CreateRequest(c.Context(), r.org, in))
	return created.print(e, func(q client.Request) error {
		return e.facts("Request", q.ID, "Devices", fmt.Sprint(q.Devices), "Until", day(q.Expires), "Next", "keepmq request show "+q.ID)
	})
}

func deviceAsk(e *env, use, short, action string) *cobra.Command {
	var k asking
	c := newCommand(use+" TYPE ID...", short, args(2, 501))
	c.Long = short + ".\n\nThe devices must be managed and say that they support it. The request completes when they reconnect."
	k.flags(c)
	return withRun(c, func(_ context.Context, a []string) error {
		return k.ask(e, c, action, nil, a[0], a[1:])
	})
}

// managed tells the state 0 of firmware from no state, which client.Managed does not.
type managed struct {
	client.Managed
	Firmware struct {
		client.Firmware
		State  *int64 `json:"state"`
		Update *int64 `json:"update_status"`
	} `json:"firmware"`
}

func deviceManagement(e *env) *cobra.Command {
	c := newCommand("management TYPE ID", "Show what a managed device supports, and its firmware", args(2, 2))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		_, err := r.api().GetDeviceManagement(ctx, r.org, a[0], a[1])
		return answerOf(reread[managed](e, err)).print(e, func(m managed) error {
			until := "until it says otherwise"
			if !m.Dormant.IsZero() {
				until = "until " + day(m.Dormant) + ", unless it says so again"
			}
			return e.facts("Managed", until, "Supports", strings.Join(m.Supports, " "), "Heard of", day(m.Active), "Firmware", m.Firmware.Version,
				"Download", stateName(m.Firmware.State, "idle", "downloading", "downloaded"), "Update", stateName(m.Firmware.Update, "done", "in progress", "out of memory",
					"connection lost", "not verified", "image not supported", "nothing at the URI"))
		})
	})
}

// stateName returns the name of a number of the device management protocol.
func stateName(n *int64, names ...string) string {
	if n == nil || *n < 0 || *n >= int64(len(names)) {
		return ""
	}
	return names[*n]
}

func deviceLocation(e *env) *cobra.Command {
	var p client.Place
	c := newCommand("location TYPE ID", "Show or set a device's location", args(2, 2))
	c.Example = "  keepmq device location pump p-7 --longitude=-0.25 --latitude 51.5"
	c.Flags().Float64Var(&p.Longitude, "longitude", 0, "degrees, WGS 84")
	c.Flags().Float64Var(&p.Latitude, "latitude", 0, "degrees, WGS 84")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		print := func(p client.Location) error {
			at := ""
			if !p.Measured.IsZero() {
				at = day(p.Measured)
			}
			return e.facts("Longitude", fmt.Sprint(p.Longitude), "Latitude", fmt.Sprint(p.Latitude), "Measured", at)
		}
		given := c.Flags().Changed
		switch {
		case given("longitude") != given("latitude"):
			return usage(c, "--longitude and --latitude go together")
		case given("longitude"):
			return answerOf(r.api().PutDeviceLocation(ctx, r.org, a[0], a[1], p)).print(e, print)
		}
		return answerOf(r.api().GetDeviceLocation(ctx, r.org, a[0], a[1])).print(e, print)
	})
}

func deviceDiagnostics(e *env) *cobra.Command {
	var clear bool
	c := newCommand("diagnostics TYPE ID", "Show or clear a device's diagnostics of the last seven days", args(2, 2))
	c.Flags().BoolVar(&clear, "clear", false, "clear the diagnostics")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if clear {
			if err := r.api().ClearDeviceDiagnostics(ctx, r.org, a[0], a[1]); err != nil {
				return err
			}
			return e.done("Cleared the diagnostics of %s %s.", a[0], a[1])
		}
		return answerOf(r.api().GetDeviceDiagnostics(ctx, r.org, a[0], a[1])).print(e, func(d client.Diagnostics) error {
			rows := [][]string{}
			for _, x := range d.Log {
				rows = append(rows, []string{day(x.Logged), stateName(&x.Severity, "information", "warning", "error"), x.Message})
			}
			for _, x := range d.ErrorCodes {
				rows = append(rows, []string{day(x.Logged), "error code", fmt.Sprint(x.Code)})
			}
			return e.table([]string{"TIME", "WHAT", "MESSAGE"}, rows)
		})
	})
}

func firmwareCommand(e *env) *cobra.Command {
	return group("firmware", "Firmware updates for managed devices", firmwareDownload(e), firmwareUpdate(e))
}

func firmwareDownload(e *env) *cobra.Command {
	var k asking
	var uri, name, version, verifier string
	c := newCommand("download TYPE ID... --uri URI", "Tell devices to download firmware without installing it", args(2, 501))
	c.Example = "  keepmq firmware download pump p-7 p-8 --uri https://example.com/pump-2.bin --version 2.0 --verifier sha256:1f…\n" +
		"  keepmq firmware update pump p-7 p-8"
	k.flags(c)
	c.Flags().StringVar(&uri, "uri", "", "where the firmware is")
	c.Flags().StringVar(&name, "name", "", "its name")
	c.Flags().StringVar(&version, "version", "", "its version")
	c.Flags().StringVar(&verifier, "verifier", "", "a checksum or signature that the device verifies")
	_ = c.MarkFlagRequired("uri") // it is there
	return withRun(c, func(_ context.Context, a []string) error {
		in := map[string]string{}
		for n, v := range map[string]string{"uri": uri, "name": name, "version": version, "verifier": verifier} {
			if v != "" {
				in[n] = v
			}
		}
		return k.ask(e, c, "firmware/download", in, a[0], a[1:])
	})
}

func firmwareUpdate(e *env) *cobra.Command {
	var k asking
	c := newCommand("update TYPE ID...", "Tell devices to install the downloaded firmware", args(2, 501))
	k.flags(c)
	return withRun(c, func(_ context.Context, a []string) error {
		return k.ask(e, c, "firmware/update", nil, a[0], a[1:])
	})
}
