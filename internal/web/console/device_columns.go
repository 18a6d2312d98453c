package console

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/natural"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	maxValueColumns  = 6
	maxColumnChoices = 100 // channels of one device, and in the menu
	usualValues      = 2   // of each device, if no column is chosen
	maxValueText     = 40  // characters

	// valueOrder followed by a channel's name sorts the list by that channel's latest values.
	valueOrder = "value:"

	// columnsCookie remembers the chosen columns, for one organisation at a time.
	columnsCookie = "__Host-keepmq-columns"
)

// valueColumns are the columns of the device list that show readings.
type valueColumns struct {
	Chosen  []string          // channels
	Labels  map[string]string // of those, and of the others that the listed devices have
	Offered []string          // in the menu
}

// Has reports whether a channel is chosen.
func (c valueColumns) Has(channel string) bool { return slices.Contains(c.Chosen, channel) }

// Label returns the heading for a channel.
func (c valueColumns) Label(channel string) string { return cmp.Or(c.Labels[channel], channel) }

// A shownValue is the latest reading of a channel. Text is empty if there is none.
type shownValue struct {
	Label, Text string
	Time        time.Time
}

// Old reports whether the reading is too old to be shown as current.
func (v shownValue) Old() bool { return time.Since(v.Time) > time.Hour }

// chosenColumns returns the channels that the request chooses, and remembers them. If the request chooses none,
// it returns the previous choice.
func chosenColumns(w http.ResponseWriter, r *http.Request, org auth.OrgID) ([]string, error) {
	q := r.URL.Query()
	if !q.Has("columns") {
		return rememberedColumns(r, org), nil
	}
	chosen := q["column"]
	if len(chosen) > maxValueColumns {
		return nil, errs.E(errs.Invalid, "Choose at most %d value columns.", maxValueColumns)
	}
	http.SetCookie(w, &http.Cookie{
		Name: columnsCookie, Value: url.Values{string(org): chosen}.Encode(), Path: "/", MaxAge: 365 * 24 * 60 * 60,
		Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode,
	})
	return chosen, nil
}

func rememberedColumns(r *http.Request, org auth.OrgID) []string {
	c, err := r.Cookie(columnsCookie)
	if err != nil {
		return nil
	}
	byOrg, _ := url.ParseQuery(c.Value) // what is damaged is left out
	chosen := byOrg[string(org)]
	return chosen[:min(len(chosen), maxValueColumns)]
}

// A valueReader reads the latest values of devices. The zero one is for somebody who may see none.
type valueReader struct{ reader *history.Reader }

func (s *server) newValueReader(ctx context.Context, actor iam.Actor, f frame) (valueReader, error) {
	if !f.may.Has(rbac.EventReceive) {
		return valueReader{}, nil
	}
	reader, err := s.History.Reader(ctx, actor, f.Org.ID)
	if err != nil {
		return valueReader{}, optional(err)
	}
	return valueReader{reader}, nil
}

func (v valueReader) channels(ctx context.Context, d records.Device) ([]history.Channel, error) {
	if v.reader == nil {
		return nil, nil
	}
	all, err := v.reader.Channels(ctx, d.Type+":"+d.ID)
	return all, optional(err)
}

// fill gives each row its values, and the columns their labels and choices.
func (v valueReader) fill(ctx context.Context, columns *valueColumns, rows []deviceRow) error {
	if v.reader == nil {
		*columns = valueColumns{}
		return nil
	}
	var all []history.Channel
	byRow := make([][]history.Channel, len(rows))
	for i, row := range rows {
		channels, err := v.channels(ctx, row.Device)
		if err != nil {
			return err
		}
		for n, c := range channels {
			if n < maxColumnChoices || columns.Has(c.Channel) {
				byRow[i] = append(byRow[i], c)
			}
		}
		all = append(all, byRow[i]...)
	}
	displays, err := v.reader.Displays(ctx, all...)
	if err != nil {
		return err
	}
	columns.offer(all, displays)
	for i := range rows {
		rows[i].Values, err = columns.values(ctx, byRow[i], displays)
		if err != nil {
			return err
		}
	}
	return nil
}

// offer lists the chosen channels, and then the others by label.
func (c *valueColumns) offer(channels []history.Channel, displays map[tsdb.Name]history.Display) {
	c.Labels = map[string]string{}
	var others []string
	for _, channel := range channels {
		name, label := channel.Channel, displays[channel.Name].Label
		known, seen := c.Labels[name]
		if seen && known != label {
			label = name // the types disagree
		}
		c.Labels[name] = label
		if !seen && !c.Has(name) {
			others = append(others, name)
		}
	}
	slices.SortFunc(others, func(a, b string) int { return natural.Compare(c.Labels[a], c.Labels[b]) })
	c.Offered = slices.Concat(c.Chosen, others[:min(len(others), maxColumnChoices)])
}

// values reads one device's values for the chosen columns. If none is chosen, it takes the
// first channels, and prefers those with a unit.
func (c valueColumns) values(ctx context.Context, channels []history.Channel, displays map[tsdb.Name]history.Display) ([]shownValue, error) {
	wanted := c.Chosen
	if len(wanted) == 0 {
		var withoutUnit []string
		for _, channel := range channels {
			if displays[channel.Name].Unit == "" {
				withoutUnit = append(withoutUnit, channel.Channel)
			} else {
				wanted = append(wanted, channel.Channel)
			}
		}
		wanted = append(wanted, withoutUnit...)
		wanted = wanted[:min(len(wanted), usualValues)]
	}
	values := make([]shownValue, len(wanted))
	for _, channel := range channels {
		i := slices.Index(wanted, channel.Channel)
		if i < 0 {
			continue
		}
		last, err := channel.Last(ctx)
		if err != nil {
			return nil, err
		}
		if last != nil {
			d := displays[channel.Name]
			values[i] = shownValue{Label: d.Label, Text: safetext.Chars(d.Text(*last), maxValueText), Time: time.UnixMilli(last.Time)}
		}
	}
	return values, nil
}
