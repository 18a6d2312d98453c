package iam

import (
	"context"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestSlowReaderIsTold(t *testing.T) {
	var r Core
	slow := r.Changes(t.Context())
	fast := r.Feed.Subscribe()
	p := auth.Principal{Org: "abc123", Kind: auth.Device, ID: "t:d"}
	for range changeBuffer + 1 {
		r.Feed.Tell([]auth.Principal{p})
		<-fast.C
	}
	heard := 0
	for _, err := range slow {
		if err == nil {
			heard++
			continue
		}
		if heard != changeBuffer {
			t.Fatalf("heard %d before the error", heard)
		}
		if len(r.Feed.readers) != 1 {
			t.Fatal("the slow reader is still kept, or the fast one is not")
		}
		return
	}
	t.Fatal("the loop ended without an error")
}

func TestChangesEndWithTheContext(t *testing.T) {
	var r Core
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	changes := r.Changes(ctx)
	go func() {
		defer close(ended)
		for range changes {
		}
	}()
	cancel()
	<-ended
	for deadline := time.Now().Add(5 * time.Second); ; {
		r.Feed.mu.Lock()
		n := len(r.Feed.readers)
		r.Feed.mu.Unlock()
		if n == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("the reader is still kept")
		}
	}
}

func TestEveryoneIsToldByAnError(t *testing.T) {
	r := Core{DB: feedOnly{}}
	changes := r.Changes(t.Context())
	r.Announce(Effect{Everyone: true})
	for _, err := range changes {
		if err == nil {
			t.Fatal("want an error")
		}
		return
	}
}

// feedOnly is a database that can only announce changes.
type feedOnly struct{ store.DB }

func (feedOnly) Changes() *store.ChangeFeed { return new(store.ChangeFeed) }
