package broker

import (
	"context"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A replacing is the home of a session in several partitions, whose claim has replaced a will that was waiting.
// The connection can still be refused by another partition, and must then leave that will as it was.
type replacing struct {
	engine.Session
	engine  engine.Router
	claim   engine.Claim
	earlier *delayedWill
}

// mayStillFail reports whether a claim has other partitions to visit.
func mayStillFail(claimed engine.Claimed) bool {
	return claimed.Part != nil && claimed.Part.Members|claimed.Part.Discarded != 0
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
