package delivery

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// This file lets the owner decide about a destination.Change. Until then the job retries as after any error,
// so it also resumes by itself once the table is as it was.

const acceptChange worklink.Method[Acceptance, none] = "job.accept"

// maxChoices has room for the loss of every column, and the commands after that.
const maxChoices = 4000

// An Acceptance lets a job continue with its table in its present form.
type Acceptance struct {
	// Parts are those of Status.Changed. Any other part that is lost meanwhile needs another decision.
	Parts []string
	// Resend says that after the loss of the position, the recent messages that the table is not known to have are sent again.
	Resend bool
}

// Accept gives an Acceptance to all workers of a job, because an idle one may not have noticed the change yet.
// It holds for their next connection.
func (r *Runner) Accept(ctx context.Context, key Key, a Acceptance) error {
	return errors.Join(inParallel(r.partsOf(key), func(p *part) error {
		_, err := acceptChange.Call(ctx, p.slot.Worker(), a)
		if errors.Is(err, worklink.ErrNoWorker) { // its successor asks again
			return nil
		}
		return err
	})...)
}

func (w *worker) accept(_ context.Context, a Acceptance) (none, error) {
	w.mu.Lock()
	if earlier := w.accepted; earlier != nil { // it has not been enough for a connection
		a.Resend = a.Resend || earlier.Resend && !a.coversPosition()
		a.Parts = slices.Concat(earlier.Parts, a.Parts)
	}
	w.accepted = &a
	w.mu.Unlock()
	w.wake()
	return none{}, nil
}

// acceptance returns the Acceptance that the next connection is to use, or nil.
func (w *worker) acceptance() *Acceptance {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.accepted
}

// spend notes that a connection has passed its checks, which ends the Acceptance that it has used, if any.
func (w *worker) spend(a *Acceptance) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.accepted == a {
		w.accepted = nil
	}
	if h := &w.health; len(h.change.Parts) > 0 {
		h.err = h.change.Error() // the error no longer offers the choices
		h.change, h.reported = destination.Change{}, false
	}
}

func (a *Acceptance) coversPosition() bool {
	return a != nil && slices.Contains(a.Parts, destination.PositionPart)
}

// errUnsureRewind is the error for an older position, if the table cannot show whether it has gone back too.
func errUnsureRewind() error {
	change := &destination.Change{
		Parts:   []string{destination.PositionPart},
		Reasons: []string{"the route's position in the database has gone back, and the route cannot search the table for the ids of its messages"},
	}
	return errs.Wrap(errs.Conflict, change, change.Error())
}

// choices returns a change with the commands that deal with it.
func (j *Job) choices(c *destination.Change) string {
	lostTable := slices.Contains(c.Parts, destination.TablePart)
	sentences := []string{c.Error(), "Once that is undone, the route goes on by itself, or at once with `keepmq route retry " + j.Name + "`"}
	if c.NewName != "" && lostTable && !j.Managed {
		sentences = append(sentences, "To follow the table, run `keepmq route set "+j.Name+" --table "+c.NewName+"`")
	}
	accept := "keepmq route accept " + j.Name
	switch {
	case c.Essential:
	case slices.Contains(c.Parts, destination.PositionPart) && lostTable:
		sentences = append(sentences, "To go on in a new table, run `"+accept+"`", "To send the latest messages there again too, run `"+accept+" --resend`")
	case slices.Contains(c.Parts, destination.PositionPart):
		sentences = append(sentences, "If the table still has its rows, run `"+accept+"`",
			"If it has lost rows too, run `"+accept+" --resend`, which repeats the latest rows unless the route can search the column id")
	case lostTable:
		sentences = append(sentences, "To go on in a new table, run `"+accept+"`")
	default:
		sentences = append(sentences, "To go on and store less, run `"+accept+"`")
	}
	return strings.Join(sentences, ". ")
}
