package agent

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

func TestRestartsLoseNothing(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	r := newPlantRig(t, "")
	r.configure(r.source("m", "", partPoint))
	finish := r.stream("press/part", 1)
	for range 5 {
		r.stop()
		r.startSubscribed("press/part")
	}
	sent := finish()
	r.stopBroker()
	r.await("problem", func() bool { return len(r.state().Problems) > 0 })
	r.stop()
	r.startBroker()
	r.publish(numbered("press/part", sent, sent+900)...) // more than the client buffers before SUBACK
	r.start()
	r.expect("m.part", upTo(sent+900)...)
	r.expectGaps()
}

func TestBacklogIsFasterThanItsBatch(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	for _, window := range []int{1, 20, 0} {
		t.Run(fmt.Sprint("window ", window), func(t *testing.T) {
			r := newPlantRig(t, fmt.Sprint("max_queued_messages 9000\nmax_inflight_messages ", window))
			r.address = "mqtt://" + r.broker
			r.configure(r.source("m", "", partPoint))
			r.stop()
			count := 5000
			if window == 1 {
				count = 300
			}
			r.publish(numbered("press/part", 0, count)...)
			began := time.Now()
			r.start()
			r.await("backlog", func() bool { return r.station.spool.nextSeq() > uint64(count) })
			t.Logf("%.0f messages a second", float64(count)/time.Since(began).Seconds())
			r.expect("m.part", upTo(count)...)
			r.expectGaps()
		})
	}
}

// Equal messages that differ only in their packet ids all count.
func TestRedeliveryIsTakenOnce(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	r := newPlantRig(t, "")
	r.configure(r.source("m", "", partPoint))
	r.mute.Store(true)
	r.publish(slices.Repeat(numbered("press/part", 7, 8), 30)...)
	r.await("window", func() bool { return len(r.spooled("m.part")) == 20 })
	r.stop()
	r.mute.Store(false)
	r.start()
	r.publish(numbered("press/part", 8, 9)...)
	r.expect("m.part", append(slices.Repeat([]int{7}, 30), 8)...)
}

func TestFullDiskLeavesMessagesAtTheBroker(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	r := newPlantRig(t, "")
	r.configure(r.source("m", "", partPoint))
	fill := func(first, end int) {
		r.diskFull.Store(true)
		r.publish(numbered("press/part", first, end)...)
		r.await("problem", func() bool { return r.hasProblem("no space left") })
	}
	fill(0, 50)
	r.diskFull.Store(false)
	r.expect("m.part", upTo(50)...)

	fill(50, 100)
	r.try("1m", r.source("m", "", partPoint, otherPoint))
	r.await("edit", func() bool { return r.logged(" 1 press/other") > 0 })
	r.diskFull.Store(false)
	r.expect("m.part", upTo(100)...)

	fill(100, 150)
	r.stop()
	r.diskFull.Store(false)
	r.start()
	r.expect("m.part", upTo(150)...)
	r.expectGaps()
}

func TestRetainedMessageIsTakenOnce(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	for _, qos := range []byte{0, 1} {
		t.Run(fmt.Sprint("QoS ", qos), func(t *testing.T) {
			r := newPlantRig(t, "")
			began := time.Now().Add(-time.Hour).Unix()
			publish := func(litres int, retain bool) {
				payload := fmt.Appendf(nil, `{"ts": %d, "l": %d}`, began+int64(litres), litres)
				r.publish(client.Message{Topic: "tank/timed", QoS: qos, Retain: retain, Payload: payload})
				if retain {
					r.publish(client.Message{Topic: "tank/bare", QoS: qos, Retain: true, Payload: fmt.Append(nil, litres)})
				}
			}
			const timed, bare = "{name: timed, topic: tank/timed, field: l}", "{name: bare, topic: tank/bare}"
			restart := func(meanwhile func()) {
				r.publish(numbered("press/part", 0, 1)...) // follows all others
				seen := len(r.spooled("m.part"))
				r.publish(numbered("press/part", 1, 2)...)
				r.await("message", func() bool { return slices.Contains(r.spooled("m.part")[seen:], 1) })
				r.stop()
				meanwhile()
				r.startSubscribed("tank/timed")
			}
			publish(40, true)
			r.configure(r.source("m", "", timed, bare, partPoint))
			r.configure(r.source("m", "", "{name: timed, topic: tank/timed, field: l, unit: l}", bare, partPoint, "{name: copy, topic: tank/timed, field: l}"))
			restart(func() {})
			r.expectGaps()
			restart(func() { publish(41, true) })
			restart(func() {})
			publish(42, true)
			publish(43, false)
			restart(func() {})
			restart(func() {
				r.stopBroker()
				r.startBroker()
			})
			publish(44, true)
			r.publish(numbered("press/part", 2, 3)...)
			r.expect("m.timed", 40, 41, 42, 43, 44)
			r.expect("m.copy", 40, 41, 42, 43, 44)
			r.expect("m.bare", 41, 42, 44) // the age of the first is unknown
		})
	}
}

func TestWhatMayBeMissedIsAGap(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Run("the broker loses the session", func(t *testing.T) {
		r := newPlantRig(t, "")
		r.configure(r.source("m", "", partPoint))
		r.stopBroker()
		require.OK(t, os.Remove(filepath.Join(r.dir, "mosquitto.db")))
		r.startBroker()
		r.expectGaps("source m: the broker had no session")
		r.await("subscription", func() bool { return r.logged(" 1 press/part") == 2 })
		r.publish(numbered("press/part", 0, 3)...)
		r.expect("m.part", 0, 1, 2)
	})
	t.Run("QoS 0", func(t *testing.T) {
		r := newPlantRig(t, "")
		r.configure(r.source("m", "", partPoint), r.source("n", "", otherPoint))
		r.publish(client.Message{Topic: "press/part", Payload: []byte("5")})
		r.expect("m.part", 5)
		r.stop()
		r.startSubscribed("press/other")
		r.expectGaps("source m: devices publish with QoS 0")
	})
	t.Run("the usual queue is full", func(t *testing.T) {
		r := newPlantRig(t, "")
		r.configure(r.source("m", "", partPoint))
		r.stop()
		r.publish(numbered("press/part", 0, 1500)...)
		r.start()
		r.expectGaps("queue may have been full")
	})
	t.Run("a short queue is full", func(t *testing.T) {
		r := newPlantRig(t, "max_queued_messages 50")
		r.configure(r.source("m", "", partPoint))
		r.stop()
		r.publish(numbered("press/part", 0, 200)...)
		r.startSubscribed("press/part")
		r.publish(numbered("press/part", 200, 201)...)
		lost := r.expectGaps("queue was full")[0].Readings
		if kept := len(r.spooled("m.part")); int(lost)+kept != 201 {
			t.Errorf("%d are lost, and %d kept", lost, kept)
		}
	})
	t.Run("the broker refuses sessions", func(t *testing.T) {
		r := newPlantRig(t, "")
		r.refuse.Store(new(func(c *mqtt.Connect) bool { return !c.CleanStart || len(c.ClientID) > 23 }))
		r.configure(r.source("m", "client_id: longer-than-this-broker-allows,", partPoint))
		r.publish(numbered("press/part", 0, 3)...)
		r.expect("m.part", 0, 1, 2)
		r.expectGaps()
		r.stop()
		r.start()
		r.expectGaps("the broker had no session")
	})
}

func TestPassingRefusalKeepsTheSession(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	r := newPlantRig(t, "")
	r.configure(r.source("m", "", partPoint))
	r.stop()
	r.publish(numbered("press/part", 0, 3)...)
	r.refuse.Store(new(func(*mqtt.Connect) bool {
		r.refuse.Store(nil)
		return true
	}))
	r.start()
	r.expect("m.part", 0, 1, 2)
	r.expectGaps()
}

func TestMessagesThatWaitedWithoutATimeAreNamed(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	r := newPlantRig(t, "")
	r.configure(r.source("m", "", partPoint), r.source("n", "", "{name: other, topic: press/other, field: v}"))
	r.stop()
	r.publish(numbered("press/part", 0, 1)...)
	r.startSubscribed("press/part")
	r.expect("m.part", 0)
	if r.hasProblem("waited") {
		t.Error("a quick restart is a problem")
	}
	r.stop()
	r.publish(numbered("press/part", 1, 2)...)
	r.publish(client.Message{Topic: "press/other", QoS: 1, Payload: fmt.Appendf(nil, `{"ts": %d, "v": 1}`, time.Now().Unix())})
	sleep.For(t.Context(), 5*time.Second) // the absence that is being tested
	r.start()
	r.expect("m.part", 0, 1)
	r.expect("n.other", 1)
	if problems := r.state().Problems; len(problems) != 1 || problems[0].Source != "m" || !r.hasProblem("without a time waited at the broker") {
		t.Errorf("the problems are %+v", problems)
	}
}

// The broker would send it again with each connection.
func TestHugeMessageBlocksNoOther(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	r := newPlantRig(t, "")
	r.configure(r.source("m", "", partPoint))
	r.publish(client.Message{Topic: "press/part", QoS: 1, Payload: bytes.Repeat([]byte("1"), 3<<20)})
	r.publish(numbered("press/part", 0, 3)...)
	r.expect("m.part", 0, 1, 2)
	if !r.hasProblem("larger than 64 KiB") {
		t.Errorf("the problems are %+v", r.state().Problems)
	}
}
