package history

import (
	"strings"

	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// markFailures adds a reading of its formula.FailureChannel for each of an event's bad values that a formula would have read.
func (in *intake) markFailures(source string, e *reading.Event) {
	if len(e.Failed) == 0 || !in.settings.Table.IsDevice(source) {
		return
	}
	typ, _, _ := strings.Cut(source, ":")
	in.programs.follow(in)
	p := in.programs.byType[typ]
	for _, v := range e.Failed {
		if p != nil && p.Watches(v.Channel) {
			v.Channel, v.Number = formula.FailureChannel(v.Channel), 1
			e.Values = append(e.Values, v)
		}
	}
	e.Sort()
}
