package exposure

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/timeset"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A connection reports its topics again and again, and may stay open for months.
func TestOpenConnectionsAreBounded(t *testing.T) {
	who := auth.Principal{Kind: auth.Application, ID: "key"}
	l := &Lineage{index: map[string]int{}, targets: map[string]bool{}, kinds: map[string]bool{},
		deeds: map[deedKey]*Deed{}, origins: map[deedKey]*Origin{}}
	l.expose(Exposure{Credential: Name(who)})
	tally := newTally(l, timeset.Period{From: time.Unix(1, 0), Until: time.Unix(100, 0)})
	publish := func(topic string, second int64) {
		tally.add(&accesslog.Event{Kind: accesslog.Publish, Who: who, Since: 1e6, At: second * 1e6, What: topic})
	}

	for second := range int64(50) {
		publish("same", 2+second)
	}
	if tally.held != 1 || len(l.Gaps) != 0 {
		t.Errorf("one topic is held %d times, with gaps %q", tally.held, l.Gaps)
	}
	for i := range maxHeld + 10 {
		publish(fmt.Sprint("t/", i), 60)
	}
	if tally.held != maxHeld || len(l.Gaps) != 1 || !strings.Contains(l.Gaps[0], "more than 100000 topics") {
		t.Errorf("%d topics are held, with gaps %q", tally.held, l.Gaps)
	}

	tally.endAll(tally.until, true)
	first := l.deeds[deedKey{action: "publish", what: "same"}]
	if tally.held != 0 || len(l.deeds) != maxListed || first == nil || first.First.Unix() != 2 {
		t.Errorf("in the end %d are held and %d listed, and the first is %+v", tally.held, len(l.deeds), first)
	}
}
