package bridge

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/iam/applications"
)

// The owner hears of a bridge that does not come back (eclipse-mosquitto/mosquitto#2256), also of one
// that connects and is thrown out again and again (eclipse-mosquitto/mosquitto#3002).
func TestOutageAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		news, failures := make(chan string, 10), 1
		r := newRun(Config{
			Log: slog.New(slog.DiscardHandler),
			Down: func(_ context.Context, _ applications.Bridge, summary string) error {
				if failures > 0 {
					failures--
					return errors.New("the database is away")
				}
				news <- summary
				return nil
			},
			Up: func(context.Context, applications.Bridge) error {
				news <- "up"
				return nil
			},
		}, applications.Bridge{Org: "ours00", Name: "site"})
		stopped := make(chan struct{})
		go r.watchOutages(t.Context(), stopped)
		after := func(wait time.Duration, want string) {
			t.Helper()
			time.Sleep(wait)
			synctest.Wait()
			got := ""
			for len(news) > 0 {
				got += <-news + "\n"
			}
			if (got == "") != (want == "") || !strings.Contains(got, want) || strings.Count(got, "\n") > 1 {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		refused := at(there, syscall.ECONNREFUSED)

		r.state.failed(refused)
		after(DownAfter-time.Second, "")
		after(time.Hour, "nothing listens there. See: keepmq bridge show site --org ours00")
		r.state.now(Connected)
		after(time.Hour, "up")
		r.state.failed(refused)
		after(DownAfter/2, "")
		r.state.now(Connected)
		after(time.Hour, "")

		for range 100 {
			r.state.failed(refused)
			r.state.now(Connected)
			time.Sleep(time.Second)
		}
		after(0, "down since")
		r.retired.Store(true)
		close(stopped)
		after(0, "up")
	})
}
