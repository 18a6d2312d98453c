package edge

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// The messages have no time, so the history would show each one that came twice.
func TestEveryLocalMessageArrivesOnce(t *testing.T) {
	s := newSite(t)
	address, _ := s.plainMosquitto()
	agent := s.defaultAgent()
	const config = "host: false\ntrial: %s\nsources: [{name: press, address: '%s', client_id: hall-7, points: [{name: part, topic: %s}%s]}]"
	s.configure(config, "1m", address, "part", "").ends(0)

	broker := strings.TrimPrefix(address, "mqtt://")
	machine, err := client.Dial(t.Context(), client.Config{Address: broker, Plaintext: true, Version: mqtt.V311, CleanStart: true})
	require.OK(t, err)
	defer machine.Abort()
	var publishing sync.WaitGroup
	defer publishing.Wait()
	shift, end := context.WithCancel(t.Context())
	defer end()
	var sent []float64
	publishing.Go(func() {
		for tick := time.Tick(5 * time.Millisecond); shift.Err() == nil && len(sent) < 9000; <-tick {
			if err := machine.Publish(t.Context(), client.Message{Topic: "part", QoS: 1, Payload: fmt.Append(nil, len(sent))}); err != nil {
				t.Error(err)
				return
			}
			sent = append(sent, float64(len(sent)))
		}
	})

	s.configure(config, "1m", address, "part", ", {name: scrap, topic: scrap}").ends(0)
	s.configure(config, "2s", address, "prat", "").ends(1, "rolled back")
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM, syscall.SIGKILL, syscall.SIGKILL, syscall.SIGKILL} {
		require.OK(t, agent.Process.Signal(signal))
		_ = agent.Wait() // it has ended as it was told
		agent = s.defaultAgent()
	}
	s.mqtt.pull() // the spool gets a backlog, and the trial cannot pass
	s.status(`"connected":false`)
	s.configure(config, "2s", address, "part", ", {name: all, topic: '#'}").ends(1, "rolled back")
	s.mqtt.plug()
	s.status(`"connected":true`)
	s.configure(config, "1m", address, "part", "").ends(0)
	end()
	publishing.Wait()

	s.recorded("press.part", len(sent))
	s.status(`"waiting":0`)
	got := s.recorded("press.part", len(sent))
	slices.Sort(got)
	if !slices.Equal(got, sent) {
		t.Errorf("%d messages are %d readings, of which %d differ", len(sent), len(got), len(slices.Compact(got)))
	}
	if status := s.keepmq("edge", "status", "pump-7").ends(0); strings.Contains(status, "source press") {
		t.Errorf("there is a gap: %s", status)
	}
}
