package history

import (
	"context"
	"errors"
	"testing"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// failingLateHost refuses late periods while err is set.
type failingLateHost struct {
	calculatorHost
	err   error
	taken []latePeriod
}

func (h *failingLateHost) noteLate(_ context.Context, all []latePeriod) error {
	if h.err == nil {
		h.taken = append(h.taken, all...)
	}
	return h.err
}

func TestMissedRoundsOutlastAFailedWrite(t *testing.T) {
	t.Parallel()
	var rounds openRounds
	rounds.mu.Lock()
	rounds.miss(tsdb.Name{}, openRound{at: 1000})
	rounds.mu.Unlock()
	rounds.passOverdue(&failingLateHost{err: errors.New("the disk is full")})

	host := &failingLateHost{}
	rounds.passOverdue(host)
	if len(host.taken) != 1 || host.taken[0].From > 1000 || host.taken[0].To < 1000 {
		t.Fatalf("periods after the failure: %+v, want one that has 1000", host.taken)
	}
}
