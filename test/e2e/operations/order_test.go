package operations

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// A persistent subscriber gets a topic's messages in the order of their publisher, whatever their QoS.
func TestOrderAcrossQoS(t *testing.T) {
	withAndWithoutPartitions(t, func(p plant) {
		const lamps, messages = 6, 5
		panel := p.dial(persistent(p.user(object{"name": "panel"}), "panel"), "#")
		button := p.dial(p.user(object{"name": "button"}))
		for round := range 20 {
			for i := range lamps * messages {
				lamp, number := i%lamps, i/lamps
				m := client.Message{Topic: fmt.Sprint("lamp", lamp, "/state"), Payload: fmt.Append(nil, number), QoS: byte((round + number) % 2)}
				require.OK(p.t, button.PublishAsync(p.t.Context(), m, func(error) {})) // the subscriber would miss one that fails
			}
			seen := map[string]int{}
			for range lamps * messages {
				m := panel.next()
				if want := fmt.Sprint(seen[m.Topic]); string(m.Payload) != want {
					p.t.Fatalf("round %d: %s has message %s, want %s", round, m.Topic, m.Payload, want)
				}
				seen[m.Topic]++
			}
		}
	})
}
