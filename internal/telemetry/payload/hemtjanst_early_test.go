package payload

import (
	"fmt"
	"testing"
	"time"
)

func TestHemtjanstValuesBeforeTheAnnouncement(t *testing.T) {
	const lamp = `{"name":"Hall","root":"light/hall","features":{"on":{},"brightness":{}}}`
	const porch = `{"name":"Porch","topic":"outlet/porch","feature":{"on":{}}}`
	b := newBench(t)
	b.now = noon.Add(-2 * time.Minute)
	b.run(step{"current/light/hall/on", "1", ""}, step{"eve: current/light/hall/brightness", "7", ""}, step{"outlet/porch/on/get", "1", ""})
	b.now = noon.Add(-time.Minute)
	b.run(step{"current/light/hall/on", "0", ""}, step{"current/light/hall/reachable", "1", ""})
	b.now = noon
	announced := step{"device/d1", lamp, "d1 (Hall|||); d1 on=0@-60; d1 on=1@-120; d1 online"}
	b.run(announced, announced) // as after a failed batch
	b.run(step{"announce/porch", porch, "porch on=1@-120; porch online (Porch|||)"}, step{"leave", "outlet/porch", "porch offline"})
	b.now = noon.Add(time.Minute)
	b.run(step{"device/d1", lamp, "d1 (Hall|||)"})
}

func TestEarlyValuesAreBounded(t *testing.T) {
	var e earlyValues
	for i := range 100_000 {
		at := noon.Add(time.Duration(i) * time.Second)
		e.keep(ownTopic{name: fmt.Sprint("topic/", i)}, []byte("1"), at)
		e.keep(ownTopic{name: "busy"}, []byte("1"), at)
	}
	if topics := len(e.newer) + len(e.older); topics > 2*earlyBytesPerHalf/earlyValueCost {
		t.Errorf("%d topics are kept", topics)
	}
	if got := len(e.take(ownTopic{name: "busy"}, noon)); got != maxEarlyPerTopic {
		t.Errorf("%d values of one topic are kept", got)
	}
}

func TestHemtjanstDevicesShareATopic(t *testing.T) {
	const lamp = `{"feature":{"on":{"getTopic":"light/shared"}}}`
	newBench(t).run(step{"announce/a", lamp, "a online"}, step{"announce/b", lamp, "b online"},
		step{"light/shared", "1", "a online on=1; b online on=1"},
		step{"announce/b", "", "b offline"}, step{"light/shared", "0", "a online on=0"})
}
