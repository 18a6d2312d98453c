package console

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

// A countedBoard is a feed whose reads are counted, in simulated time.
type countedBoard struct {
	t     *testing.T
	feeds boardFeeds
	feed  *boardFeed

	mu           sync.Mutex // guards the fields below
	past, latest int
	cost         time.Duration
	shape        string
	failure      error
}

func (c *countedBoard) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

func (c *countedBoard) read(_ context.Context, _ *dashboard.Watch, withPast bool) (*boardUpdate, error) {
	time.Sleep(c.cost)
	c.mu.Lock()
	defer c.mu.Unlock()
	if withPast {
		c.past++
	} else {
		c.latest++
	}
	if c.failure != nil {
		return nil, c.failure
	}
	return &boardUpdate{event: fmt.Append(nil, c.past+c.latest), withPast: withPast, shape: c.shape, step: time.Hour}, nil
}

func (c *countedBoard) join() *boardViewer {
	v := &boardViewer{read: c.read, wake: make(chan struct{}, 1)}
	feed, leave := c.feeds.join(boardKey{}, v, func() *boardFeed {
		return &boardFeed{watch: new(dashboard.Service).Watch("org"), report: func(error) {}}
	})
	c.feed = feed
	c.t.Cleanup(leave)
	return v
}

// after lets time pass, and compares the numbers of reads so far.
func (c *countedBoard) after(d time.Duration, past, latest int) {
	c.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.past != past || c.latest != latest {
		c.t.Fatalf("%d reads with the past and %d without, want %d and %d", c.past, c.latest, past, latest)
	}
}

func (c *countedBoard) gets(v *boardViewer, want string) {
	c.t.Helper()
	events, _ := c.feed.unsent(v)
	if got := fmt.Sprintf("%s", events); got != want {
		c.t.Fatalf("the viewer gets %q, want %q", got, want)
	}
}

func TestHundredViewersShareEachRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &countedBoard{t: t}
		for range 99 {
			c.join()
		}
		v := c.join()
		c.after(59*time.Second, 1, 0)
		c.after(10*time.Second, 2, 0) // for ages and the sliding range
		c.gets(v, "[2]")

		c.feed.watch.Notify(dashboard.NewReadings)
		late := c.join()
		c.gets(late, "[]") // nothing older than its page
		c.after(boardGather, 2, 1)
		c.gets(v, "[3]")
		c.gets(late, "[2 3]")

		for range 100 {
			c.feed.watch.Notify(dashboard.NewReadings)
			time.Sleep(99 * time.Millisecond)
		}
		c.after(5*time.Second, 2, 6)
		c.gets(v, "[8]")

		c.set(func() { c.shape = "another line" })
		c.feed.watch.Notify(dashboard.NewStates)
		c.after(boardEvery, 3, 7)
		c.feed.watch.Notify(dashboard.NewSettings)
		c.after(boardEvery, 4, 7)
	})
}

func TestSlowBoardBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &countedBoard{t: t, cost: 4 * time.Second}
		c.join()
		for range 55 {
			time.Sleep(time.Second)
			c.feed.watch.Notify(dashboard.NewReadings)
		}
		c.after(0, 1, 3)
	})
}

func TestFailedBoardIsStaleUntilItIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &countedBoard{t: t, failure: errors.New("the history is away")}
		v := c.join()
		c.after(time.Second, 1, 0)
		c.gets(v, "["+string(staleEvent)+"]")
		c.set(func() { c.failure = nil })
		c.after(boardEvery, 2, 0)
		c.gets(v, "[2]")

		c.set(func() { c.failure = errViewerChanged })
		c.feed.watch.Notify(dashboard.NewReadings)
		c.after(10*time.Second, 2, 1)
		if _, fits := c.feed.unsent(v); fits {
			t.Error("a viewer with other rights stays in the feed")
		}
	})
}
