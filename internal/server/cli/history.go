package cli

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

func historyCommand(e *env) *cobra.Command {
	return group("history", "Stored readings of devices", historyList(e), historyQuery(e), historyExport(e), historyImport(e), historyDelete(e),
		historyShow(e), historySet(e, "set", "Change retention or recorded topics", nil),
		historySet(e, "enable", "Start recording", new(true)), historySet(e, "disable", "Stop recording, and keep what was recorded", new(false)))
}

// selection returns the query for the arguments DEVICE and CHANNEL.
func selection(a []string) url.Values {
	q := url.Values{}
	for i, v := range a {
		q.Set([]string{"device", "channel"}[i], v)
	}
	return q
}

// A period is the flags --since and --until.
type period struct {
	since, until string
	zone         zoneFlag
}

func (p *period) flags(c *cobra.Command) {
	c.Flags().StringVar(&p.since, "since", "", "a time, a date, or how long ago, such as 7d (default: 24 hours before the end)")
	c.Flags().StringVar(&p.until, "until", "", "the end, in the same forms (default: now)")
	c.Flags().Var(&p.zone, "zone", "the time zone of dates, times and steps, such as Europe/Berlin (default: this computer's)")
}

func (p period) add(c *cobra.Command, q url.Values) error {
	for flag, text := range map[string]string{"since": p.since, "until": p.until} {
		if t, err := parseTime(text, time.Now().In(p.zone.location())); err == nil {
			q.Set(flag, t.Format(time.RFC3339Nano))
		} else if text != "" {
			return usage(c, "--%s: %v", flag, err)
		}
	}
	return nil
}

// seconds is a flag that takes a duration in whole seconds, days included.
type seconds int64

func (s *seconds) Type() string   { return "duration" }
func (s *seconds) String() string { return strconv.FormatInt(int64(*s), 10) }

func (s *seconds) Set(text string) error {
	d, err := time.ParseDuration(text)
	if days, bad := strconv.ParseUint(strings.TrimSuffix(text, "d"), 10, 16); bad == nil && strings.HasSuffix(text, "d") {
		d, err = time.Duration(days)*24*time.Hour, nil
	}
	if weeks, bad := strconv.ParseUint(strings.TrimSuffix(text, "w"), 10, 8); bad == nil && strings.HasSuffix(text, "w") {
		d, err = time.Duration(weeks)*7*24*time.Hour, nil
	}
	if err != nil || d < 0 || d%time.Second != 0 {
		return fmt.Errorf("write whole seconds with a unit, as in 10s, 5m, 1h, 7d or 1w")
	}
	*s = seconds(d / time.Second)
	return nil
}

// A storedReading is a reading, or an aggregate, as the API sends it.
type storedReading struct {
	Time            time.Time
	Value, Min, Max float64
	Text, Digits    string
	Count           int64
	Empty           bool
}

func decimal(v float64, digits int) string {
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', digits, 64), 64)
	return strconv.FormatFloat(v, 'f', -1, 64)
}

func (r storedReading) when() string { return r.Time.Local().Format(time.DateTime) }

func (r storedReading) value() string {
	if r.Empty {
		return `""`
	}
	return first(r.Text, first(r.Digits, decimal(r.Value, -1)))
}

// average rounds to eight digits, but keeps three decimal places, and stays within the minimum and maximum.
func (r storedReading) average() string {
	const least, places, most = 8, 3, 17
	whole := len(strconv.FormatFloat(math.Abs(r.Value), 'f', 0, 64))
	text := decimal(r.Value, min(max(least, whole+places), most))
	if rounded, _ := strconv.ParseFloat(text, 64); rounded < r.Min || rounded > r.Max {
		return decimal(r.Value, -1)
	}
	return text
}

// noteExpired says so if the period of a query starts before the oldest single readings that are kept.
func (e *env) noteExpired(ctx context.Context, r *remote, org string, q url.Values, remedy string) {
	since, err := time.Parse(time.RFC3339, q.Get("since"))
	if err != nil || time.Since(since) < 24*time.Hour {
		return
	}
	var keep recording
	if r.call(ctx, http.MethodGet, org+"/recording", nil, &keep) != nil {
		return // the caller may read readings, but not the settings
	}
	if since.Before(time.Now().AddDate(0, 0, -int(keep.Raw)-1)) {
		e.note("Readings older than %d days are kept only as aggregates; %s.", keep.Raw, remedy)
	}
}

func historyList(e *env) *cobra.Command {
	var p page
	c := &cobra.Command{
		Use: "list [DEVICE]", Short: "List channels with their latest readings", Args: args(0, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			p.query = selection(a)
			type channel struct {
				Device, Channel, Unit string
				Last                  *storedReading
			}
			return show(c.Context(), e, r, org+"/channels", &p, []string{"DEVICE", "CHANNEL", "LATEST", "AT"}, func(x channel) []string {
				if x.Last == nil {
					return []string{x.Device, x.Channel, "", ""}
				}
				latest := x.Last.value()
				if x.Unit != "" {
					latest += " " + x.Unit
				}
				return []string{x.Device, x.Channel, latest, x.Last.when()}
			})
		},
	}
	p.flags(c)
	return c
}

const maxStep seconds = 366 * 24 * 3600

func historyQuery(e *env) *cobra.Command {
	var p period
	var step seconds
	c := &cobra.Command{
		Use: "query DEVICE CHANNEL", Short: "Show the readings of a channel", Args: args(2, 2),
		Example: "  keepmq history query sensor-1 celsius --since 24h --step 5m",
		RunE: func(c *cobra.Command, a []string) error {
			if step > maxStep {
				return usage(c, "--step: the longest step is 366d")
			}
			q := selection(a)
			q.Set("step", step.String())
			q.Set("zone", p.zone.name())
			if err := p.add(c, q); err != nil {
				return err
			}
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			when := func(x storedReading) string { return clockTime(x.Time.In(p.zone.location())) }
			head, row := []string{"TIME", "VALUE"}, func(x storedReading) []string { return []string{when(x), x.value()} }
			if step > 0 {
				head, row = []string{"TIME", "AVERAGE", "MIN", "MAX", "READINGS"}, func(x storedReading) []string {
					return []string{when(x), x.average(), decimal(x.Min, -1), decimal(x.Max, -1), itoa(x.Count)}
				}
			}
			if step == 0 {
				e.noteExpired(c.Context(), r, org, q, "add --step to see them")
			}
			return showAll(c.Context(), e, r, org+"/readings?"+q.Encode(), head, row)
		},
	}
	p.flags(c)
	c.Flags().Var(&step, "step", "aggregate by this much time, such as 5m or 1d")
	return c
}

func historyExport(e *env) *cobra.Command {
	var p period
	var format, file string
	c := &cobra.Command{
		Use: "export [DEVICE [CHANNEL]]", Short: "Write readings as CSV or Parquet", Args: args(0, 2),
		Example: "  keepmq history export sensor-1 --since 7d --format parquet --file week.parquet",
		RunE: func(c *cobra.Command, a []string) error {
			q := selection(a)
			q.Set("format", strings.ToLower(format))
			if err := p.add(c, q); err != nil {
				return err
			}
			if file == "" && q.Get("format") == "parquet" && e.out.IsTerminal() {
				return usage(c, "Parquet is binary; give --file, or redirect the output")
			}
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			e.noteExpired(c.Context(), r, org, q, "keepmq history query --step shows them")
			write := func(w io.Writer) error { return r.stream(c.Context(), org+"/readings/export?"+q.Encode(), w) }
			if file == "" {
				return write(e.out)
			}
			return replaceFile(file, write)
		},
	}
	p.flags(c)
	c.Flags().StringVar(&format, "format", "csv", "csv or parquet")
	c.Flags().StringVarP(&file, "file", "f", "", "write to this file (default: standard output)")
	return c
}

func historyDelete(e *env) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "delete DEVICE [CHANNEL]", Short: "Delete a channel, or all channels of a device", Args: args(1, 2),
		RunE: func(c *cobra.Command, a []string) error {
			what := "the history of " + strings.Join(a, " ")
			r, org, err := e.inOrg(c.Context())
			if err == nil {
				err = e.sure(yes, what)
			}
			if err == nil {
				err = r.call(c.Context(), http.MethodDelete, org+"/readings?"+selection(a).Encode(), nil, nil)
			}
			if err != nil {
				return err
			}
			return e.done("Deleted %s.", what)
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return c
}
