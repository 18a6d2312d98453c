package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/time/rate"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

func formulaOf(d client.ChannelDisplay) string {
	if d.Formula == nil {
		return ""
	}
	return *d.Formula
}

// tryFormula prints the result of a channel's formula for a device's latest readings.
func (e *env) tryFormula(ctx context.Context, r *remote, typ string, d client.ChannelDisplay, device string) error {
	draft := client.FormulaDraft{Channel: d.Channel, Formula: formulaOf(d), MaxAge: d.MaxAge, Unit: d.Unit, Device: device}
	return answerOf(r.api().PreviewFormula(ctx, r.org, typ, draft)).print(e, func(trial client.FormulaTrial) error {
		defer e.note("Nothing was saved.")
		if len(trial.Rows) == 0 {
			e.note("%s has no readings of these channels.", trial.Device)
			return nil
		}
		var rows [][]string
		for _, row := range trial.Rows {
			if row.Gap != "" {
				row.Value = "gap: " + row.Gap
			}
			rows = append(rows, slices.Concat([]string{row.Time.Local().Format(time.DateTime)}, row.Inputs, []string{row.Value}))
		}
		return e.table(slices.Concat([]string{"TIME"}, trial.Inputs, []string{"RESULT"}), rows)
	})
}

// backfill asks the server to compute a channel's past values, and waits until it has finished.
func (e *env) backfill(ctx context.Context, r *remote, typ string, wanted client.NewBackfill, yes bool) error {
	if wanted.Replace {
		if err := e.confirmReplace(ctx, r, typ, wanted, yes); err != nil {
			return err
		}
	}
	job, err := r.api().StartBackfill(ctx, r.org, typ, wanted)
	if err != nil {
		return err
	}
	e.note("Computing the past. The server goes on if you stop waiting, and the console shows how far it is.")
	progress := rate.Sometimes{Interval: 5 * time.Second}
	for job.State == history.BackfillRunning {
		if job.Values+job.Devices > 0 {
			progress.Do(func() { e.note("Devices so far: %d. Values: %d.", job.Devices, job.Values) })
		}
		if !sleep.For(ctx, 500*time.Millisecond) {
			return ctx.Err()
		}
		all, err := r.api().ListBackfills(ctx, r.org, typ)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all.Items, func(other client.Backfill) bool { return other.Channel == wanted.Channel })
		if i < 0 {
			return errs.E(errs.Conflict, "somebody has changed the formula, which has ended the job; check it, and repeat the command")
		}
		job = all.Items[i]
	}
	if job.State == history.BackfillFailed {
		return errs.E(errs.Exhausted, "stopped after %d values. %s Then repeat the command", job.Values, job.Error)
	}
	if job.Differs > 0 {
		defer e.note("warning: %d stored values differ from the formula's, and stay; --replace computes them anew", job.Differs)
	}
	if job.Continued > 0 {
		defer e.note("On %d devices, the total goes on from its last imported or otherwise computed value. Earlier values stay as they are.", job.Continued)
	}
	if job.Skipped > 0 {
		remedy := fmt.Sprintf("repeat with --since %dd; if single readings are not kept that long, give the formula a new name", job.Days)
		return hint(remedy, "skipped %d of %d devices, which have values from before --since", job.Skipped, job.Devices)
	}
	return answerOf(job, nil).print(e, func(job client.Backfill) error {
		row := []string{strconv.FormatInt(job.Devices, 10), strconv.FormatInt(job.Values, 10), strconv.FormatInt(job.Gaps, 10), job.Gap}
		return e.table([]string{"DEVICES", "VALUES", "GAPS", "FIRST GAP"}, [][]string{row})
	})
}

// confirmReplace says what --replace deletes, and asks a person.
func (e *env) confirmReplace(ctx context.Context, r *remote, typ string, wanted client.NewBackfill, yes bool) error {
	found, err := r.api().PreviewReplace(ctx, r.org, typ, wanted)
	if err != nil || found.Values == 0 && !found.Partial {
		return err
	}
	what := history.ReplacePreview{Values: found.Values, Devices: found.Devices, Partial: found.Partial}.String() + ", also imported ones"
	if e.asks(yes) {
		return e.sure(false, what)
	}
	e.note("This deletes %s.", what)
	return nil
}
