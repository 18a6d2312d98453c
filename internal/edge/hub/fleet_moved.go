package hub

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An EdgeFleetOrigin is the state in which a fleet arrives from another server.
type EdgeFleetOrigin struct {
	State        string `json:"state" enum:"running,paused,halted"`
	Reason       string `json:"reason,omitempty" maxLength:"2000" doc:"Why it halted."`
	PreviousText string `json:"previous_text,omitempty" doc:"The template that going back leads to."`
}

// checkOrigin checks the origin of a draft, which may be nil.
func (s *Service) checkOrigin(ctx context.Context, d draft, o *EdgeFleetOrigin) error {
	switch {
	case o == nil:
		return nil
	case d.old.revision != 0:
		return errs.E(errs.Conflict, "origin is only for a new fleet, and %s exists", d.name)
	case !slices.Contains([]string{Running, Paused, Halted}, o.State):
		return errs.E(errs.Invalid, "origin.state must be running, paused or halted")
	case o.PreviousText == "":
		return nil
	}
	_, err := s.parseTemplate(ctx, d.org, plan.Clean(o.PreviousText))
	return err
}

// storeMoved creates a fleet in the state that it had, so that there is no moment in which a stopped one sends.
func (s *Service) storeMoved(ctx context.Context, tx *store.Tx, a iam.Actor, d *draft, c EdgeFleetChange) error {
	d.state, d.skipInvalid, d.changed = c.Origin.State, c.SkipInvalid, s.Now()
	if d.state == Halted {
		d.reason = safetext.Line(c.Origin.Reason, 2000)
	}
	if c.Origin.PreviousText != "" {
		previous := EdgeFleetRevision{Text: plan.Clean(c.Origin.PreviousText), Comment: "The last one that passed its phases before the import"}
		if err := s.addRevision(ctx, tx, a, &d.fleet, previous); err != nil {
			return err
		}
	}
	return s.addRevision(ctx, tx, a, &d.fleet, EdgeFleetRevision{Text: d.text, Comment: c.Comment, Previous: d.revision})
}
