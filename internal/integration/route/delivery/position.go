package delivery

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// This file compares the position of a newly opened destination with the commits that it has confirmed.
//
// Others can drop, restore or copy the position separately from the rows. So a position that differs from the one the job left
// proves nothing about a destination.Table: the job searches for the ids of its messages, or asks its owner if it cannot.

// hasCommit reports whether the destination is known to have had a position.
func (l *commitLog) hasCommit() bool { return len(l.Commits) > 0 && l.last().Number != 0 }

func (l *commitLog) last() *commit { return &l.Commits[len(l.Commits)-1] }

// includes reports whether a position is that of one of the commits, which may have been thinned out.
func (l *commitLog) includes(at destination.Position) bool {
	_, exact := l.indexOf(at.Offset, at.Retried)
	return exact && at.Retried != 0 || len(l.Commits) > 1 && at.Offset > l.Commits[1].Offset
}

// hasMoved reports whether the log is about another place than the job's. Its caller holds w.mu.
func (w *worker) hasMoved() bool {
	if w.commits.Place == "" { // an earlier release has stored it
		return !sameSettings(w.commits.Version, w.version)
	}
	return w.commits.Place != w.job.Place
}

// startsOver reports whether the log says nothing about a destination at this position. Its caller holds w.mu.
func (w *worker) startsOver(at destination.Position) bool {
	l := &w.commits
	switch {
	case l.Epoch != w.epoch || len(l.Commits) == 0:
		return true
	case at.Epoch == w.epoch: // under a new address it may be a replica, or a place that the job used before the log's place
		return w.hasMoved() && !l.includes(at)
	case w.job.Kind.ForgetsPosition || w.hasMoved():
		return true
	}
	return at.Epoch != "" && !sameSettings(l.Version, w.version) // a changed job takes over from another server
}

// checkPosition aligns the log with a newly opened destination, and schedules sending the messages that the destination has lost.
func (w *worker) checkPosition(ctx context.Context, accepted *Acceptance) error {
	if !w.job.Kind.Transactional || w.doubt != nil && w.doubt.upto == w.committed {
		return nil
	}
	at, suspects := w.alignLog(accepted)
	found, err := w.findCommits(ctx, suspects)
	blind := errors.Is(err, destination.ErrCannotFind)
	if err != nil && !blind {
		return err
	}
	_, isTable := w.dest.(destination.Table)
	resendable := slices.ContainsFunc(suspects, func(c commit) bool { return len(c.inputs) > 0 })
	if blind && isTable && resendable && !accepted.coversPosition() {
		return errUnsureRewind()
	}
	withoutResend := accepted.coversPosition() && !accepted.Resend

	w.mu.Lock()
	for i := range suspects {
		c := &suspects[i]
		unchecked := blind || c.Last == ""
		switch {
		case unchecked && withoutResend: // the owner says that the rows are there
			c.inputs, c.Delivered = nil, span{}
		case unchecked:
			c.Delivered.AtMost = c.Delivered.AtMost || isTable
		default:
			c.keepMissing(found)
		}
		if withoutResend {
			c.inputs = nil
		}
	}
	lost := w.commits.rewind(at.Offset, at.Retried)
	w.unsavedLog = w.unsavedLog || len(suspects) > 0
	w.mu.Unlock()
	w.count(Counts{DroppedRewound: lost.Messages})
	return nil
}

// alignLog starts a new log if the old one is about something else. It returns the destination's
// position within the job's epoch, and the part of the log that comes after it.
func (w *worker) alignLog(accepted *Acceptance) (at destination.Position, later []commit) {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := &w.commits
	at = w.committed
	if at.Epoch != w.epoch { // it has no commit of this backlog
		at.Offset = 0
	}
	if w.startsOver(at) {
		// The last write to the old place may have been committed, and copied here.
		w.unsure = w.unsure || l.Epoch == w.epoch && w.hasMoved()
		*l = commitLog{Epoch: w.epoch, Commits: []commit{{Offset: at.Offset, Number: at.Retried}}, Lost: l.Lost, resend: l.resend}
	}
	w.unsavedLog = w.unsavedLog || l.Place != w.job.Place
	l.Version, l.Place = w.version, w.job.Place

	i, exact := l.indexOf(at.Offset, at.Retried)
	if exact && at.Epoch == w.epoch { // the number identifies the commit, even if somebody has edited the offset
		at.Offset = l.Commits[i].Offset
		w.committed.Offset = at.Offset
	}
	later = l.Commits[i+1:]
	// After a restart, a position beyond the stored log is usual. A worker that has written knows all of its own.
	unknown := !exact && w.attempted != 0 && at.Retried != w.attempted
	w.unsure = w.unsure || len(later) > 0 || unknown || accepted.coversPosition()
	return at, later
}

// findCommits returns which messages of some commits the destination has. If a commit's messages are forgotten, it searches for the last one.
func (w *worker) findCommits(ctx context.Context, commits []commit) (map[string]bool, error) {
	var ids []string
	var since time.Time
	for _, c := range commits {
		if c.Last == "" { // it has no messages, or an earlier release has stored it
			continue
		}
		if since.IsZero() || c.Earliest.Before(since) {
			since = c.Earliest
		}
		ids = append(ids, c.Last)
		for i := range c.inputs {
			ids = append(ids, c.inputs[i].ID)
		}
	}
	return w.find(ctx, ids, since)
}

func (w *worker) find(ctx context.Context, ids []string, since time.Time) (found map[string]bool, err error) {
	table, ok := w.dest.(destination.Table)
	if !ok || len(ids) == 0 {
		return nil, destination.ErrCannotFind
	}
	err = within(ctx, callTimeout, func(ctx context.Context) (err error) {
		found, err = table.Find(ctx, ids, since)
		return err
	})
	return found, err
}

// keepMissing reduces a commit to the messages that the destination lacks.
func (c *commit) keepMissing(found map[string]bool) {
	if c.inputs != nil {
		c.inputs = slices.DeleteFunc(c.inputs, func(in Input) bool { return found[in.ID] })
		c.Delivered = spanOf(c.inputs)
		return
	}
	if found[c.Last] {
		c.Delivered = span{}
	}
}

// verify asks the destination about the inputs that an earlier attempt may have written, while its position is in doubt.
// If it cannot tell, the position decides.
func (w *worker) verify(ctx context.Context, inputs []Input) error {
	if !w.unsure {
		return nil
	}
	mayBeStored := func(in *Input) bool { return in.seen && !in.retried }
	var ids []string
	for i := range inputs {
		if mayBeStored(&inputs[i]) {
			ids = append(ids, inputs[i].ID)
		}
	}
	found, err := w.find(ctx, ids, time.Time{})
	if errors.Is(err, destination.ErrCannotFind) {
		return nil
	}
	if err != nil {
		return err
	}
	for i := range inputs {
		if in := &inputs[i]; mayBeStored(in) {
			in.stored = new(found[in.ID])
		}
	}
	return nil
}

// trustPosition ends the doubt about the position, once a batch has replaced it.
func (w *worker) trustPosition(b *batch) {
	if !w.unsure || b.isEmpty() || b.inputs[0].retried {
		return
	}
	w.unsure = false
	w.committed.Offset = min(w.committed.Offset, b.upto.Offset)
}
