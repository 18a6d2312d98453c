package broker

import (
	"context"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A replacing is a cluster session whose claim has replaced a pending will. Another partition can still refuse the
// connection, or the client can give up during a pause. The earlier will must then be restored.
type replacing struct {
	engine.Session
	engine  engine.Router
	claim   engine.Claim
	earlier *delayedWill
}

// closeRefused closes s, and gives the session its earlier will again. Only a claim can store a will.
func (w Wills) closeRefused(ctx context.Context, s *replacing, c engine.Close) error {
	defer w.b.change(s.claim.ID)()
	if err := s.Close(ctx, c); err != nil {
		return err
	}
	k := s.claim
	k.Will, k.Clean, k.Bounds = s.earlier.will, false, nil
	again, err := s.engine.Claim(ctx, k)
	if err != nil {
		return err
	}
	c.KeepWill, c.Cut = true, k.Will.Closed.IsZero()
	if err := again.Session.Close(ctx, c); err != nil {
		return err
	}
	w.b.schedule(s.earlier)
	return nil
}
