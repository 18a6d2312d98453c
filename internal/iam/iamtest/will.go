package iamtest

import (
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// PublishesWill returns the error with which the will of g's client would be refused now, or nil.
func (w *World) PublishesWill(t testing.TB, g *auth.Grant) error {
	ref := g.Ref()
	ref.ForWill = true
	_, err := w.Verifier.Renew(t.Context(), ref)
	return err
}
