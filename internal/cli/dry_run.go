package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam/devices"
)

// dryRunFlag adds --dry-run to a command that acts on many devices.
func dryRunFlag(c *cobra.Command) *bool {
	return c.Flags().Bool("dry-run", false, "count the devices and name some, and change nothing")
}

func sampleOf(s client.DeviceSample) devices.Sample {
	return devices.Sample{Count: s.Count, Examples: s.Examples, More: s.More}
}

// printDryRun prints the devices that a command would act on. action is a verb such as "delete".
func (e *env) printDryRun(action string, chosen client.DeviceSample) error {
	e.notePlace()
	return e.result(chosen, func() error { return e.done("Would %s %s. Nothing was changed.", action, sampleOf(chosen)) })
}

// sampleDevices counts the devices of a type, a group and a condition, and names the first.
func sampleDevices(ctx context.Context, r *remote, typ, group, where string) (client.DeviceSample, error) {
	chosen := client.DeviceSample{Examples: []string{}}
	counts, err := r.api().CountDevices(ctx, r.org, client.CountDevicesQuery{Type: typ, Group: group, Where: where})
	if err != nil {
		return chosen, err
	}
	chosen.Count = counts.Total
	page, err := r.api().ListDevices(ctx, r.org, client.ListDevicesQuery{Type: typ, Group: group, Where: where, Limit: devices.MaxExamples})
	chosen.Examples = append(chosen.Examples, mapped(page.Items, deviceName)...)
	return chosen, err
}
