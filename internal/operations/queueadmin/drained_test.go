package queueadmin

import (
	"context"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// oneQueue is an engine with nothing else.
type oneQueue struct {
	engine.Managed
	queue engine.Queue
}

func (e oneQueue) EachQueue(_ context.Context, org auth.OrgID, fn func(engine.Queue)) error {
	if org == e.queue.Session.Owner.Org {
		fn(e.queue)
	}
	return nil
}

func TestAlertHoldsUntilTheQueueHasDrained(t *testing.T) {
	session := engine.SessionID{Owner: auth.Principal{Org: "ours00", Kind: auth.User, ID: "u"}, Client: "odd\tname"}
	q := engine.Queue{Session: session, Messages: 45, MaxMessages: 100, MaxBytes: 100}
	s := &Service{Engine: oneQueue{queue: q}}
	a := warning{q, engine.HalfFull}.alert()
	a.Subject = alert.StoredSubject(a.Subject)
	half := s.filledTo(40)
	if !require.Value(half(t.Context(), a)) || require.Value(s.filledTo(80)(t.Context(), a)) {
		t.Error("at 45%, only the alert about a half full queue holds")
	}
	a.Org = "other0"
	if require.Value(half(t.Context(), a)) {
		t.Error("the alert about a queue that is gone holds")
	}
}
