package prom

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

// now is the time of the tests' queries, in seconds. It is a whole hour.
const now = 1_800_000_000

var root = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}

// A fixture is an API over a real history.
type fixture struct {
	*API
	t        testing.TB
	registry *registry.Registry
	history  *history.Service
	store    *tsdb.Store
	orgs     int
}

func start(t testing.TB) *fixture {
	base := registrytest.New(t)
	log := base.Log
	r := base.Registry
	sealer := func(ctx context.Context, org auth.OrgID) (tsdb.Sealer, error) { return base.Ring.Sealer(ctx, org) }
	store := require.Value(tsdb.Open(tsdb.Options{Dir: t.TempDir(), Log: log, Sealer: sealer}))
	t.Cleanup(func() { store.Close() })
	service := history.New(history.Config{DB: base.DB, Access: r.Access, Devices: r.Devices, Store: store, Log: log})
	return &fixture{API: New(), t: t, registry: r, history: service, store: store}
}

// org creates an organisation with the given readings.
func (f *fixture) org(readings ...tsdb.Reading) *history.Reader {
	ctx := f.t.Context()
	f.orgs++
	id := auth.OrgID(fmt.Sprintf("org%03d", f.orgs))
	require.Value(f.registry.Orgs.CreateOrg(ctx, root, records.Org{ID: id, Profile: records.ProfileIoT2}))
	require.Value(f.history.Store.Append(ctx, id, readings, nil))
	return require.Value(f.history.Reader(ctx, root, id))
}

// reading returns a value that pump number device reported some seconds before now.
func reading(device int, channel string, ago int, value float64) tsdb.Reading {
	name := tsdb.Name{Source: fmt.Sprintf("pump:hall%d-%d", device%10, device), Channel: channel}
	return tsdb.Reading{Name: name, Time: int64(now-ago) * 1000, Value: value}
}

// fleet returns readings of celsius and state for some devices, one a minute.
func fleet(devices, minutes int) []tsdb.Reading {
	var all []tsdb.Reading
	for d := range devices {
		for m := minutes - 1; m >= 0; m-- {
			all = append(all, reading(d, "celsius", 60*m, float64(d+m)/10), reading(d, "state", 60*m, float64(d%3)))
		}
	}
	return all
}

// instant and ranged return the form of a query. A range has steps of a minute.
func instant(query string) url.Values {
	return url.Values{"query": {query}, "time": {fmt.Sprint(now)}}
}

func ranged(query string, steps int) url.Values {
	return url.Values{"query": {query}, "start": {fmt.Sprint(now - 60*steps)}, "end": {fmt.Sprint(now)}, "step": {"60"}}
}

func pathOf(form url.Values) string {
	switch {
	case form.Has("step"):
		return "query_range"
	case form.Has("query"):
		return "query"
	}
	return "series"
}

func (f *fixture) serve(ctx context.Context, w http.ResponseWriter, from *history.Reader, path string, form url.Values) error {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return f.Serve(w, r, from, path)
}

// get returns the body of an answer.
func (f *fixture) get(from *history.Reader, path string, form url.Values) string {
	f.t.Helper()
	w := httptest.NewRecorder()
	if err := f.serve(f.t.Context(), w, from, path, form); err != nil {
		f.t.Fatalf("%.200s: %v", form, err)
	}
	return w.Body.String()
}

func (f *fixture) ask(from *history.Reader, form url.Values) string {
	f.t.Helper()
	return f.get(from, pathOf(form), form)
}

// nest puts inner n times into a format with one %s.
func nest(format, inner string, n int) string {
	for range n {
		inner = fmt.Sprintf(format, inner)
	}
	return inner
}
