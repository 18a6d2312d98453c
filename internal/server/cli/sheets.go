package cli

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

// sheetFlags say where a file for a spreadsheet goes, and how it writes numbers.
type sheetFlags struct {
	file, decimal string
}

func addSheetFlags(c *cobra.Command) *sheetFlags {
	var f sheetFlags
	c.Flags().StringVarP(&f.file, "file", "f", "", "write to this file (default: standard output)")
	c.Flags().StringVar(&f.decimal, "decimal", "", "the spreadsheet's decimal sign: point (default), or comma with semicolons between cells")
	return &f
}

func addSheetZone(c *cobra.Command) *zoneFlag {
	var zone zoneFlag
	c.Flags().Var(&zone, "zone", "the time zone of the file, such as Europe/Berlin (default: this computer's)")
	return &zone
}

func (f *sheetFlags) save(e *env, r *remote, open func(*client.Client) (io.ReadCloser, error)) error {
	if f.file == "" {
		return r.download(e.out, nil, open)
	}
	return r.downloadFile(f.file, nil, open)
}

func deviceExport(e *env) *cobra.Command {
	var q client.ExportDevicesQuery
	c := newCommand("export", "Write the list of devices as CSV for a spreadsheet", args(0, 0))
	c.Example = "  keepmq device export --type meter --channel kwh --file meters.csv"
	filter := deviceFilter(c)
	sheet := addSheetFlags(c)
	zone := addSheetZone(c)
	c.Flags().StringVar(&q.State, "state", "", "only those in this state: online, offline, refused, disabled or alarm")
	c.Flags().StringArrayVar(&q.Channel, "channel", nil, "add the latest reading of this channel; up to 6 times")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		q.Search, q.Type, q.Prefix = filter.Search, filter.Type, filter.Prefix
		q.Gateway, q.Group, q.Where = filter.Gateway, filter.Group, filter.Where
		q.Decimal, q.Zone = sheet.decimal, zone.name()
		e.warnOfKeys(ctx, r, q.Where)
		return sheet.save(e, r, func(api *client.Client) (io.ReadCloser, error) { return api.ExportDevices(ctx, r.org, q) })
	})
}

func alarmExport(e *env) *cobra.Command {
	var q client.ExportAlarmsQuery
	c := newCommand("export", "Write the list of alarms as CSV for a spreadsheet", args(0, 0))
	c.Example = "  keepmq alarm export --all --file alarms.csv"
	sheet := addSheetFlags(c)
	zone := addSheetZone(c)
	c.Flags().BoolVar(&q.All, "all", false, "write cleared alarms too")
	c.Flags().StringVar(&q.Device, "device", "", "only the alarms of this device or topic")
	c.Flags().StringVar(&q.Rule, "rule", "", "only the alarms of this rule")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		q.Decimal, q.Zone = sheet.decimal, zone.name()
		return sheet.save(e, r, func(api *client.Client) (io.ReadCloser, error) { return api.ExportAlarms(ctx, r.org, q) })
	})
}
