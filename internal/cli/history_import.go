package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/reading"
	"github.com/keepmq/keepmq/internal/userfile"
)

const (
	// importBytes keeps a request below the API's limit on its size.
	importBytes = 60_000
	// maxJSONGrowth is how many bytes JSON needs at most for one byte of text, as in \u003c.
	maxJSONGrowth = 6
)

func historyImport(e *env) *cobra.Command {
	var o reading.CSVOptions
	var zone string
	c := &cobra.Command{
		Use: "import FILE", Short: "Add past readings from a CSV file", Args: args(1, 1),
		Long: "The file needs a column time (or date, or both), a column device (or --device), and then either the\n" +
			"columns channel and value, or one column for each channel. It is checked before anything is sent.",
		RunE: func(c *cobra.Command, a []string) (err error) {
			if o.Zone, err = time.LoadLocation(zone); err != nil {
				return usage(c, "--zone: %q is not a time zone such as UTC or Europe/Berlin", zone)
			}
			file, err := userfile.ReadText(a[0])
			if err != nil {
				return err
			}
			all, err := e.parseReadings(file, o)
			if err != nil {
				return err
			}
			return e.importReadings(c.Context(), all)
		},
	}
	c.Flags().StringVar(&o.Device, "device", "", "the device of rows that name none")
	c.Flags().StringVar(&o.Dates, "dates", "", "dmy or mdy, if the dates can be read both ways")
	c.Flags().StringVar(&o.Decimal, "decimal", "", "point or comma, if the numbers can be read both ways")
	c.Flags().StringVar(&zone, "zone", "Local", "time zone of times without an offset")
	return c
}

// parseReadings reads a file, and asks about what is ambiguous in it.
func (e *env) parseReadings(file []byte, o reading.CSVOptions) (map[string][]reading.Value, error) {
	for {
		o.Dates, o.Decimal = strings.ToLower(o.Dates), strings.ToLower(o.Decimal)
		if !slices.Contains([]string{"", "dmy", "mdy"}, o.Dates) || !slices.Contains([]string{"", "point", "comma"}, o.Decimal) {
			return nil, errors.New("--dates takes dmy or mdy, and --decimal takes point or comma")
		}
		all, err := reading.ParseCSV(file, o)
		var ask *reading.AmbiguityError
		if !errors.As(err, &ask) {
			if err != nil {
				return nil, hint("nothing was imported; correct the file and run the command again",
					"the file has mistakes:\n  %s", strings.ReplaceAll(err.Error(), "\n", "\n  "))
			}
			return all, nil
		}
		fmt.Fprintf(e.errw, "%s ", ask.Question)
		if _, err := fmt.Fscanln(e.in, map[string]*string{"dates": &o.Dates, "decimal": &o.Decimal}[ask.Option]); err != nil {
			fmt.Fprintln(e.errw)
			return nil, hint("answer the question, or give --"+ask.Option, "nothing was imported")
		}
	}
}

func (e *env) importReadings(ctx context.Context, all map[string][]reading.Value) error {
	r, org, err := e.inOrg(ctx)
	if err != nil {
		return err
	}
	if err := checkCapacity(ctx, r, org, all); err != nil {
		return err
	}
	sent, oldest := 0, time.Now().UnixMilli()
	for _, device := range slices.Sorted(maps.Keys(all)) {
		values := all[device]
		slices.SortStableFunc(values, func(a, b reading.Value) int { return strings.Compare(a.Channel, b.Channel) })
		for len(values) > 0 {
			part := client.ReadingImport{Device: device, Channel: values[0].Channel}
			for size := 0; len(values) > 0 && values[0].Channel == part.Channel && size < importBytes; values = values[1:] {
				v := values[0]
				part.Times, part.Values, part.Texts = append(part.Times, v.Time), append(part.Values, v.Number), append(part.Texts, v.Text)
				size, oldest = size+20+len(decimal(v.Number, -1))+maxJSONGrowth*len(v.Text), min(oldest, v.Time)
			}
			if err := r.call(ctx, http.MethodPost, org+"/readings", part, nil); err != nil {
				advice := "run the import again; it skips readings that are already stored"
				if hasStatus(err, http.StatusConflict) { // channels were added since the check
					advice = "make room, then " + advice
				}
				return hint(advice, "stopped after %d readings: %v", sent, err)
			}
			sent += len(part.Times)
		}
	}
	var keep recording
	if r.call(ctx, http.MethodGet, org+"/recording", nil, &keep) == nil && oldest < time.Now().AddDate(0, 0, -int(keep.Raw)).UnixMilli() {
		e.note("Readings older than %d days become aggregates within an hour. To keep them: keepmq history set --raw-days N", keep.Raw)
	}
	return e.done("Imported %d readings.", sent)
}
