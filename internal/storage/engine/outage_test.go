package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func TestEngineOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o engine.Outage
		reports := 0
		for began := time.Now(); time.Since(began) < 2*engine.Grace; <-o.Retry() {
			if o.Note(engine.ErrClosed) {
				reports++
			}
		}
		if reports != 1 {
			t.Errorf("%d reports, want 1", reports)
		}
		if !o.Note(errs.Wrap(errs.Unavailable, engine.ErrDiskFull, "full")) || o.Retry() != nil {
			t.Error("a full disk is taken for a failover")
		}
	})
}
