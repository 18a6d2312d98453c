package dashboard

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/figure"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

const (
	// maxExchanges bounds the exchanges of one device or topic.
	maxExchanges = 200
	// maxMeterReading keeps sums of stated readings exact.
	maxMeterReading = 1e15

	selectExchanges = `SELECT x.id, x.source, x.channel, x.exchanged_at, x.old_reading, x.new_reading FROM meter_exchange x WHERE x.org = $1 AND `
)

// A MeterExchange is the owner's statement that the meter behind a channel was replaced. It changes no reading, and stays
// with the history if the device is deleted.
type MeterExchange struct {
	ID      string
	Source  string // a device as TYPE:ID, or a topic
	Channel string
	Time    time.Time

	// The last reading of the old meter and the first of the new one, as the history records them: after the channel's scale and offset.
	OldReading, NewReading float64
	// Unit is the one that the channel was recorded in at that time, if it is known. It is not stored.
	Unit string
}

func (x *MeterExchange) columns() []any {
	return []any{&x.ID, &x.Source, &x.Channel, store.UnixTime(&x.Time), &x.OldReading, &x.NewReading}
}

func decimal(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }

// auditDetails leaves out the readings, because an audit record outlives the erasure of its device.
func (x *MeterExchange) auditDetails() map[string]any {
	return map[string]any{"id": x.ID, "channel": x.Channel, "time": x.Time.Format(time.RFC3339)}
}

// Check gives x the full name of its source, and reports all mistakes.
func (x *MeterExchange) Check(ctx context.Context, reader *history.Reader, now time.Time) error {
	var mistakes iam.Mistakes
	if x.Channel == "" {
		mistakes.Add(errs.E(errs.Invalid, "channel must name the meter's total"))
	}
	mistakes.Add(iam.CheckText("channel", x.Channel, reading.MaxName))
	if x.Time.Unix() <= 0 || x.Time.After(now.Add(time.Hour)) {
		mistakes.Add(errs.E(errs.Invalid, "time must be in the past, and after 1970"))
	}
	mistakes.Add(checkMeterReading("old reading", x.OldReading))
	mistakes.Add(checkMeterReading("new reading", x.NewReading))
	source, err := reader.Source(ctx, x.Source)
	if errs.CodeOf(err) == errs.NotFound { // the console shows it too, so it names no command
		err = errs.E(errs.NotFound, "device %.80q not found; give its ID or TYPE:ID", x.Source)
	}
	isMistake := errs.CodeOf(err) == errs.Invalid || errs.CodeOf(err) == errs.NotFound
	if err != nil && (!isMistake || len(mistakes) == 0) {
		return err
	}
	mistakes.Add(err)
	x.Source = source
	return mistakes.Err()
}

func checkMeterReading(field string, v float64) error {
	if math.IsNaN(v) || v < 0 || v >= maxMeterReading {
		return errs.E(errs.Invalid, "%s must be 0 or more, with at most 15 digits before the point", field)
	}
	return nil
}

// CreateExchange states that a meter was exchanged. The caller must be allowed to read the source, and to change its device.
func (s *Service) CreateExchange(ctx context.Context, a iam.Actor, org auth.OrgID, x MeterExchange) (MeterExchange, error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.DeviceWrite, rbac.SomeDevices)
	if err != nil {
		return x, err
	}
	reader, err := s.History.Reader(ctx, a, org)
	if err != nil {
		return x, err
	}
	if err := x.Check(ctx, reader, s.Now()); err != nil {
		return x, err
	}
	// An unknown channel gets only a warning: its readings may have expired, or be imported later.
	_, noChannel := reader.Channel(ctx, x.Source, x.Channel)
	if noChannel != nil && errs.CodeOf(noChannel) != errs.NotFound {
		return x, noChannel
	}
	x.Unit, err = RecordedUnit(ctx, reader, x.Source, x.Channel, x.Time)
	if err != nil {
		return x, err
	}
	x.ID, x.Time = newID(), x.Time.UTC().Truncate(time.Millisecond)
	tenures, err := reader.Tenures(ctx)
	if err != nil {
		return x, err
	}
	if tenures.Hides(x.Source, x.Time.UnixMilli()) {
		return x, errs.E(errs.Denied, "time: %s belonged to another customer then; ask somebody whose rights are not limited", x.Source)
	}
	var deleted bool
	x.Source, deleted, err = s.storedSource(ctx, org, x.Source)
	if err != nil {
		return x, err
	}
	err = s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		var typ, id *string // NULL for a topic or a former name
		refusal := reach.All()
		if _, former := mapping.CutFormer(x.Source); reader.Table.IsDevice(x.Source) && !former {
			name := deviceName(x.Source)
			typ, id = &name.Type, &name.ID
		}
		if typ != nil && !deleted {
			_, refusal = reach.Device(ctx, tx, *typ, *id)
		}
		if refusal != nil {
			return refusal
		}
		if err := checkOtherExchanges(ctx, tx, org, x); err != nil {
			return err
		}
		const insert = `INSERT INTO meter_exchange (org, id, source, type, device, channel, exchanged_at, old_reading, new_reading)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)`
		err := store.Exec(ctx, tx, insert, org, x.ID, x.Source, typ, id, x.Channel, x.Time.UnixMicro(), decimal(x.OldReading), decimal(x.NewReading))
		if err != nil {
			return err
		}
		if noChannel != nil {
			iam.Warn(ctx, tx, "the exchange has no effect yet: %s has no readings of %s", x.Source, reading.QuoteChannel(x.Channel))
		}
		return a.Record(ctx, tx, org, "meter_exchange.create", x.Source, x.auditDetails())
	})
	return x, err
}

// storedSource returns the name that a source's history has now, and whether that is of a deleted device.
func (s *Service) storedSource(ctx context.Context, org auth.OrgID, name string) (stored string, deleted bool, err error) {
	lineages, err := s.Devices.Lineages(ctx, org)
	if err != nil {
		return "", false, err
	}
	source, _ := mapping.CutFormer(name)
	if t, deleted := lineages.Of(source).Named(name); deleted {
		return t.Name(), true, nil
	}
	return name, false, nil
}

// setAsideExchanges is a devices.SetAside.
func setAsideExchanges(ctx context.Context, tx *store.Tx, org auth.OrgID, name string, t records.Tombstone) error {
	if t.Erased {
		return store.Exec(ctx, tx, `DELETE FROM meter_exchange WHERE org = $1 AND source = $2`, org, name)
	}
	const rename = `UPDATE meter_exchange SET source = $3, type = NULL, device = NULL WHERE org = $1 AND source = $2`
	return store.Exec(ctx, tx, rename, org, name, t.FormerName())
}

// checkOtherExchanges refuses an exchange beyond the limit. It also refuses a duplicate, which would shift the readings twice.
func checkOtherExchanges(ctx context.Context, tx *store.Tx, org auth.OrgID, x MeterExchange) error {
	others, err := store.Collect(ctx, tx, (*MeterExchange).columns, selectExchanges+`x.source = $2`, org, x.Source)
	if err != nil {
		return err
	}
	if len(others) >= maxExchanges {
		return errs.E(errs.Conflict, "%s has %d exchanges, which is the limit; delete one first", x.Source, maxExchanges)
	}
	for _, other := range others {
		if other.Channel == x.Channel && other.Time.Sub(x.Time).Abs() < oneDay {
			return errs.E(errs.Conflict, "time is within a day of another exchange of this meter; delete that one to correct it")
		}
	}
	return nil
}

// reachedExchanges returns the conditions for the exchanges whose sources the caller may read, and has some permissions for.
func (s *Service) reachedExchanges(ctx context.Context, a iam.Actor, reader *history.Reader, needed ...rbac.Permission) (iam.Statement, error) {
	q := iam.Statement{Args: []any{reader.Org()}}
	if reader.All() != nil {
		q.And("x.device IS NOT NULL")
	}
	for _, permission := range append(needed, rbac.EventReceive) {
		_, reach, err := s.Devices.Reach(ctx, a, reader.Org(), permission, rbac.SomeDevices)
		if err != nil {
			return q, err
		}
		if reach.All() != nil {
			var within string
			within, q.Args = reach.Where("d", q.Args)
			q.Where = append(q.Where, `EXISTS (`+records.DeviceNames+`AND d.type = x.type AND d.id = x.device AND `+within+`)`)
			q.Where = append(q.Where, `x.exchanged_at >= `+reach.SinceSQL(&q, "x.source", records.HandoverDate))
		}
	}
	return q, nil
}

// Exchanges returns a page of the exchanges of a source or, with "", of all that the caller may read; by source, channel and time.
func (s *Service) Exchanges(ctx context.Context, a iam.Actor, org auth.OrgID, source string, page iam.Page) ([]MeterExchange, string, error) {
	const list = "meter exchanges"
	reader, err := s.History.Reader(ctx, a, org)
	if err != nil {
		return nil, "", err
	}
	q, err := s.reachedExchanges(ctx, a, reader)
	if err != nil {
		return nil, "", err
	}
	if source != "" {
		source, err = reader.Source(ctx, source)
		if err != nil {
			return nil, "", err
		}
		source, _, err = s.storedSource(ctx, org, source)
		if err != nil {
			return nil, "", err
		}
		q.And("x.source = %s", source)
	}
	size, err := page.Size()
	if err != nil {
		return nil, "", err
	}
	after, err := page.Position(list, 3)
	if err != nil {
		return nil, "", err
	}
	afterTime, _ := strconv.ParseInt(after[2], 10, 64) // 0 on the first page
	q.And("(x.source, x.channel, x.exchanged_at) > (%s, %s, %s)", after[0], after[1], afterTime)
	query := fmt.Sprintf("%s%s ORDER BY x.source, x.channel, x.exchanged_at LIMIT %d", selectExchanges, strings.Join(q.Where, " AND "), size+1)
	all, err := store.Collect(store.ForOrg(ctx, string(org)), s.DB, (*MeterExchange).columns, query, q.Args...)
	if err != nil {
		return nil, "", fmt.Errorf("list meter exchanges: %w", err)
	}
	all, next := iam.Cut(all, size, func(x MeterExchange) string {
		return iam.Cursor(list, x.Source, x.Channel, strconv.FormatInt(x.Time.UnixMicro(), 10))
	})
	if err := fillUnits(ctx, reader, all); err != nil {
		return nil, "", err
	}
	return all, next, s.giveFormerNames(ctx, org, all)
}

// giveFormerNames names deleted devices as an export names their readings.
func (s *Service) giveFormerNames(ctx context.Context, org auth.OrgID, all []MeterExchange) error {
	lineages, err := s.Devices.Lineages(ctx, org)
	if err != nil {
		return err
	}
	for i, x := range all {
		if t, deleted := lineages.Of(x.Source).Named(x.Source); deleted {
			all[i].Source = t.FormerName()
		}
	}
	return nil
}

// DeleteExchange withdraws a statement. It needs the same rights as CreateExchange.
func (s *Service) DeleteExchange(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	reader, err := s.History.Reader(ctx, a, org)
	if err != nil {
		return err
	}
	q, err := s.reachedExchanges(ctx, a, reader, rbac.DeviceWrite)
	if err != nil {
		return err
	}
	missing := errs.E(errs.NotFound, "meter exchange %.40q not found", id)
	if auth.CheckName("id", id) != nil {
		return missing
	}
	q.And("x.id = %s", id)
	return s.DB.Update(store.ForOrg(ctx, string(org)), func(tx *store.Tx) error {
		var x MeterExchange
		if err := store.Row(ctx, tx, selectExchanges+strings.Join(q.Where, " AND "), q.Args...).Scan(x.columns()...); err != nil {
			return store.NoRow(err, missing)
		}
		if err := store.Exec(ctx, tx, `DELETE FROM meter_exchange WHERE org = $1 AND id = $2`, org, id); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "meter_exchange.delete", x.Source, x.auditDetails())
	})
}

// exchangesOf returns the organisation's exchanges for a channel. Panels share the result.
func (l *loader) exchangesOf(ctx context.Context, channel string) (map[string][]figure.Exchange, error) {
	if known, ok := l.exchanges[channel]; ok {
		return known, nil
	}
	bySource, err := l.s.readExchanges(ctx, l.caller.org, `x.channel = $2`, channel)
	if err != nil {
		return nil, err
	}
	l.exchanges[channel] = bySource
	return bySource, nil
}

// readExchanges returns the exchanges that meet an SQL condition, by source and in the order of time. Its arguments begin with $2.
func (s *Service) readExchanges(ctx context.Context, org auth.OrgID, where string, args ...any) (map[string][]figure.Exchange, error) {
	query := selectExchanges + where + ` ORDER BY x.source, x.exchanged_at`
	all, err := store.Collect(store.ForOrg(ctx, string(org)), s.DB, (*MeterExchange).columns, query, append([]any{org}, args...)...)
	if err != nil {
		return nil, fmt.Errorf("read meter exchanges: %w", err)
	}
	bySource := map[string][]figure.Exchange{}
	for _, x := range all {
		bySource[x.Source] = append(bySource[x.Source], figure.Exchange{Time: x.Time, OldReading: x.OldReading, NewReading: x.NewReading})
	}
	return bySource, nil
}

// ConsumptionOf returns the consumption of one of a reader's channels, as a panel has it.
func (s *Service) ConsumptionOf(ctx context.Context, r *history.Reader, c history.Channel, d figure.Description, q figure.Query) (*figure.Meter, error) {
	exchanges, err := s.readExchanges(ctx, r.Org(), `x.channel = $2 AND x.source = $3`, c.Channel, c.Source)
	if err != nil {
		return nil, err
	}
	return figure.ConsumptionOf(ctx, r, c, d, exchanges[c.Source], q, s.Now())
}
