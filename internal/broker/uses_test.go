package broker

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt"
)

func TestTopicsAreToldOnceARound(t *testing.T) {
	told := make(chan Use, 1000)
	w := start(t, func(c *Config) { c.Used = func(u Use) { told <- u } })
	c := w.connect(mqtt.V5, "u", nil)
	for round := 1; round <= 2; round++ {
		const topics = maxNames + 5 // more than the cache of names holds
		for i := range 2 * topics {
			c.publish(fmt.Sprint("t/", i%topics), "x")
		}
		open := 0
		w.b.Retell(func(Connect) { open++ })
		if len(told) != round*topics || open != 1 {
			t.Errorf("round %d: %d topics and %d connections were told", round, len(told), open)
		}
	}
}
