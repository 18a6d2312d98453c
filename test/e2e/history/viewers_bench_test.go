package history

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

// BenchmarkViewers measures the server's CPU time in a minute with open dashboards, while nothing
// changes and with a reading each second. It needs Linux, and also works with earlier releases.
func BenchmarkViewers(b *testing.B) {
	for _, load := range []string{"idle", "busy"} {
		for _, viewers := range []int{0, 1, 100} {
			b.Run(fmt.Sprint(load, "-", viewers), func(b *testing.B) { measureViewers(b, viewers, load == "busy") })
		}
	}
}

func measureViewers(b *testing.B, viewers int, busy bool) {
	s := server.Start(b, filepath.Join(b.TempDir(), "data"))
	api := s.SignIn()
	address := fmt.Sprintf("https://localhost:%d/dashboards/panels?org=%s&id=%s", s.HTTPSPort, s.Org, viewedDashboard(s, api))
	e := fixture.Endpoint{T: b, Broker: fmt.Sprint("127.0.0.1:", s.MQTTPort), TLS: s.TLS()}
	device := fixture.Account{Client: "d:" + s.Org + ":sensor:sensor-1", User: "use-token-auth", Password: s.Device.Token}
	ctx, cancel := context.WithCancel(b.Context())
	var pages sync.WaitGroup
	defer pages.Wait()
	defer cancel()
	for range viewers {
		transport := &http.Transport{TLSClientConfig: s.TLS(), ForceAttemptHTTP2: true}
		pages.Go(func() {
			err := view(ctx, transport, address, api.Token())
			if ctx.Err() == nil {
				b.Error(err)
			}
		})
		time.Sleep(20 * time.Millisecond)
	}
	wire, _ := e.Raw(device, mqtt.V5, true, 0)
	defer wire.Close()
	time.Sleep(10 * time.Second)
	before := cpuTime(b, s.PID())
	for b.Loop() {
		for i := range 60 {
			if busy {
				wire.Write(&mqtt.Publish{Topic: []byte("iot-2/evt/status/fmt/json"), Payload: fmt.Appendf(nil, `{"kw": %d}`, i)})
			}
			time.Sleep(time.Second)
		}
	}
	b.ReportMetric(float64((cpuTime(b, s.PID())-before).Milliseconds())/float64(b.N), "cpu-ms/min")
}

// viewedDashboard makes five panels of 50 devices, with a day of readings.
func viewedDashboard(s *server.Server, api *server.API) string {
	type object = map[string]any
	org := "/orgs/" + s.Org
	var times, values []int64
	for i := range int64(288) {
		times = append(times, time.Now().UnixMilli()-i*300_000)
		values = append(values, i%17)
	}
	for i := range 50 {
		id := fmt.Sprint("sensor-", i+1)
		if i > 0 {
			api.Call(http.MethodPost, org+"/devices", object{"type": "sensor", "id": id}, nil)
		}
		api.Call(http.MethodPost, org+"/readings", object{"device": id, "channel": "kw", "times": times, "values": values}, nil)
	}
	panels := []object{{"kind": "alarms"}}
	for kind, combine := range map[string]string{"series": "sum", "value": "sum", "bar": "top"} {
		panels = append(panels, object{"kind": kind, "sources": []object{{"type": "sensor", "channel": "kw", "combine": combine}}})
	}
	panels = append(panels, object{"kind": "table", "sources": []object{{"type": "sensor", "channel": "kw"}}})
	var made struct{ ID string }
	api.Call(http.MethodPost, org+"/dashboards", object{"name": "Power", "range": "24h", "panels": panels}, &made)
	return made.ID
}

// view stays on a board's stream. A release without streams ends its answer, and is polled as its pages did.
func view(ctx context.Context, transport *http.Transport, address, session string) error {
	defer transport.CloseIdleConnections()
	for i := 0; i == 0 || sleep.For(ctx, 2*time.Second); i++ {
		part := "&latest"
		if i%30 == 0 {
			part = "&live"
		}
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, address+part, nil)
		if err != nil {
			return err
		}
		r.Header.Set("Cookie", "__Host-keepmq="+session)
		response, err := transport.RoundTrip(r)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
		if err != nil {
			return err
		}
		if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusTooManyRequests {
			return fmt.Errorf("the board answers %s", response.Status)
		}
	}
	return nil
}

// cpuTime adds up how long the threads of a process have run.
func cpuTime(b *testing.B, pid int) (total time.Duration) {
	for _, file := range fixture.Glob("/proc", fmt.Sprint(pid), "task", "*", "schedstat") {
		text, err := os.ReadFile(file)
		require.OK(b, err)
		var ran time.Duration
		if _, err := fmt.Sscan(string(text), &ran); err != nil {
			b.Fatal(err)
		}
		total += ran
	}
	return total
}
