package connevents_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/integration/connevents"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// manualEngine leaves it to the test to confirm each publication.
type manualEngine struct {
	engine.Engine
	started chan func(error)
}

func (e manualEngine) Publish(_ context.Context, m *engine.Message, done func(error)) {
	if !m.Paced {
		panic("a connection event would have a commit to itself")
	}
	e.started <- done
}

// Events of different clients share a commit, and those of one client never overtake each other.
func TestEventsArePublishedInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := manualEngine{started: make(chan func(error), 1000)}
		s := connevents.New(connevents.Config{
			Engine: e, Log: slog.New(slog.DiscardHandler), Port: func() int { return 8883 },
			Orgs: func(context.Context) ([]auth.OrgID, error) { return nil, nil },
			Has:  func(context.Context, auth.OrgID) (bool, error) { return true, nil },
		})
		for i := range 300 {
			s.Note(pump(connevents.Connected, fmt.Sprint("p", i)))
		}
		s.Note(pump(connevents.Connected, "p299"))
		go s.Run(t.Context())
		for _, want := range []int{256, 44, 1, 0} {
			time.Sleep(time.Second)
			if got := len(e.started); got != want {
				t.Fatalf("%d publications wait for a commit, want %d", got, want)
			}
			for range want {
				done := <-e.started
				done(nil)
			}
		}
	})
}
