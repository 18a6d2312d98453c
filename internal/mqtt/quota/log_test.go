package quota

import "testing"

// Whoever watches is told of what is new, once, and may take its time to look.
func TestLogTellsWhatIsNew(t *testing.T) {
	g := NewLog(nil)
	g.Add(Event{Org: "a", Principal: "p", Limit: ClientQueue})
	var told []Event
	g.Watch(func(e Event) { told = append(told, e) })
	for range 3 {
		g.Add(Event{Org: "a", Principal: "p", Limit: ClientQueue})
		g.Add(Event{Org: "a", Principal: "p", Limit: ClientMessageRate, Outcome: Delayed})
	}
	if len(told) != 1 || told[0].Limit != ClientMessageRate || told[0].Org != "a" {
		t.Errorf("told %+v", told)
	}
}
