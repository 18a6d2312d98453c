// Package convert brings the SQL state of earlier stored formats into the present form, so that readers know only that.
// A start and every restore run it, after the SQL migrations. What SQL alone can convert belongs in those.
//
// A step finds the rows that still have the old form, and converts them in transactions that each leave a valid state.
// So it continues after a crash, and may run any number of times. During a rolling upgrade the previous release
// reads what a step writes.
//
// These old forms are not converted here, but where they are read:
//
//   - Hashes, which cannot be rewritten: the first format of the audit log, and of tokens.
//   - History of format 4. Its first flush converts it, and the salvage of a damaged backup reads it before any store exists.
//   - The IDs of messages that a connector had queued before format 10, since their receiver may have seen them.
//   - Devices that were deleted without a tombstone. Finding them needs the history store, so package erasure does that.
//   - Audit records without an index. No record can be added before they are numbered, so audit.Open does that.
package convert

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/automation"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/iam/formerdefaults"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

// A State is the SQL state of a server or a backup.
type State struct {
	DB        store.DB
	Ring      *keyring.Ring // DB seals with it; see sealed.Use
	Operators []string      // the addresses that get all alerts

	// Audit is nil in a restore. It leaves the audit log, which may take minutes, to the first start.
	Audit *audit.Log
	// Deadline interrupts the slow steps, unless it is zero.
	Deadline time.Time
}

type step struct {
	format int // the first that has the present form
	what   string
	// slow marks a step that may take minutes. It only removes clear text, so a server can run before it has finished.
	slow bool
	run  func(context.Context, State) error
}

// steps is in the order of the formats. Add a new step at its end.
var steps = []step{
	{format: 9, what: "dashboards", run: func(ctx context.Context, s State) error { return dashboard.ConvertPlots(ctx, s.DB) }},
	{format: 12, what: "personal data", slow: true, run: sealPersonalData},
	{format: 13, what: "webhook addresses", run: func(ctx context.Context, s State) error { return alert.SealOldURLs(ctx, s.DB, s.Ring) }},
	{format: 13, what: "webhook addresses in the audit log", slow: true, run: redactURLs},
	{format: 13, what: "routes to InfluxDB", run: func(ctx context.Context, s State) error { return route.ConvertFields(ctx, s.DB) }},
	{format: 15, what: "delays of alarms", run: func(ctx context.Context, s State) error { return alarm.ConvertCheckpoints(ctx, s.DB) }},
	{format: 18, what: "lists of addresses", run: func(ctx context.Context, s State) error { return alert.MoveOldAddresses(ctx, s.DB) }},
	{format: 18, what: "standing alarms", run: convertAlarms},
	{format: 20, what: "details of devices", slow: true, run: sealDeviceDetails},
	{format: 20, what: "the reach of routes", run: func(ctx context.Context, s State) error { return route.ConvertReach(ctx, s.DB) }},
	{format: 20, what: "the reach of links", run: func(ctx context.Context, s State) error { return dashboard.ConvertReach(ctx, s.DB) }},
	{format: 20, what: "the reach of automations", run: func(ctx context.Context, s State) error { return automation.ConvertReach(ctx, s.DB) }},
	{format: 20, what: "former default limits", run: func(ctx context.Context, s State) error { return formerdefaults.Clear(ctx, s.DB) }},
	{format: 20, what: "the groups of alarm rules", run: func(ctx context.Context, s State) error { return alarm.ConvertGroups(ctx, s.DB) }},
	{format: 20, what: "the groups of panels", run: func(ctx context.Context, s State) error { return dashboard.ConvertGroups(ctx, s.DB) }},
}

// Run takes all steps. One that fails, as with an organisation's damaged key, does not hold up the others.
func Run(ctx context.Context, s State) error {
	ctx, s.DB = store.ForAll(ctx), unrecorded{s.DB}
	limited := ctx
	if !s.Deadline.IsZero() {
		var cancel context.CancelFunc
		limited, cancel = context.WithDeadline(ctx, s.Deadline)
		defer cancel()
	}
	var failures []error
	for _, step := range steps {
		within := ctx
		if step.slow {
			within = limited
		}
		if err := step.run(within, s); err != nil {
			failures = append(failures, fmt.Errorf("convert %s to stored format %d: %w", step.what, step.format, err))
		}
	}
	return errors.Join(failures...)
}

// unrecorded keeps conversions out of the journal of decisions. There a converted row would count as newer than a revocation
// that a restore has yet to repeat.
type unrecorded struct{ store.DB }

func (db unrecorded) Update(ctx context.Context, fn func(*store.Tx) error) error {
	return db.DB.Update(ctx, func(tx *store.Tx) error {
		return decision.Unrecorded(ctx, tx, func() error { return fn(tx) })
	})
}

func sealPersonalData(ctx context.Context, s State) error {
	if s.Audit == nil {
		return sealed.Upgrade(ctx, s.DB, nil)
	}
	return sealed.Upgrade(ctx, s.DB, s.Audit.HashOldTargets)
}

func sealDeviceDetails(ctx context.Context, s State) error {
	return sealed.UpgradeDevices(ctx, s.DB, func(ctx context.Context) error { return mgmt.SealOldLogData(ctx, s.DB) })
}

func redactURLs(ctx context.Context, s State) error {
	if s.Audit == nil {
		return nil
	}
	return sealed.UpgradeURLs(ctx, s.DB, func() error { return alert.RedactOldURLs(ctx, s.Audit) })
}

func convertAlarms(ctx context.Context, s State) error {
	return alarm.ConvertStanding(ctx, s.DB, &alert.Service{Config: alert.Config{Ring: s.Ring, Operators: s.Operators}})
}
