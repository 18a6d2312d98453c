package history

import (
	"hash/maphash"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A bad value, such as NaN or a missing value, is no reading. Yet it ends the value before it, so it is recorded in the
// channel's formula.FailureChannel: each one that a formula would have read, and the first of a series if its type describes the channel.

// maxFailing bounds the memory of a failingChannels. Beyond it, each bad value is recorded.
const maxFailing = 1_000_000

// failingChannels has the channels whose last value was bad, by the hash of their names. The intakes of one process share it.
type failingChannels struct {
	mu  sync.Mutex // guards all
	all map[uint64]bool
}

func (f *failingChannels) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.all = nil
}

// markFailures adds the readings of failure channels to an event.
func (in *intake) markFailures(source string, e *reading.Event) {
	f := in.failing
	f.mu.Lock()
	defer f.mu.Unlock()
	keyOf := func(channel string) uint64 {
		return maphash.Comparable(unitSeed, tsdb.Name{Source: source, Channel: channel})
	}
	for i := 0; i < len(e.Values) && len(f.all) > 0; i++ {
		delete(f.all, keyOf(e.Values[i].Channel))
	}
	if len(e.Failed) == 0 {
		return
	}
	var p *formula.Program
	var meanings reading.Meanings
	if in.settings.Table.IsDevice(source) {
		typ, _, _ := strings.Cut(source, ":")
		in.programs.follow(in)
		p, meanings = in.programs.byType[typ], in.meanings[typ]
	}
	if f.all == nil {
		f.all = map[uint64]bool{}
	}
	hasGood := map[string]bool{}
	for i := range e.Values {
		hasGood[e.Values[i].Channel] = true
	}
	for _, v := range e.Failed {
		plain, _ := reading.CutOriginLabels(v.Channel)
		isRead := p != nil && (p.Watches(v.Channel) || p.Watches(plain))
		isFirst := meanings.Of(v.Channel) != nil && !f.all[keyOf(v.Channel)]
		if !isFirst && !isRead || len(formula.FailureChannel(v.Channel)) > reading.MaxName {
			continue
		}
		if len(f.all) < maxFailing && !hasGood[v.Channel] { // a list may have later, good values
			f.all[keyOf(v.Channel)] = true
		}
		v.Channel, v.Number = formula.FailureChannel(v.Channel), 1
		e.Values = append(e.Values, v)
	}
	e.Sort()
}
