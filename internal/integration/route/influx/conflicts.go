package influx

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// This file finds the readings of destination.SharedFields that need their fallbackName. It finds
// them by trying, because a route's user may have no right to read the types of fields.

// maxConflicts is how many a connection remembers from one batch to the next.
const maxConflicts = 10_000

// A channelType stands for the texts of a channel, or for its numbers.
type channelType struct {
	channel string
	isText  bool
}

func typeOf(v reading.Value) channelType { return channelType{v.Channel, v.Text != ""} }

// resolveConflicts writes the rejected messages that pass with other names, and returns the rejections that are left.
func (w *writer) resolveConflicts(ctx context.Context, messages []destination.Message, open []destination.Rejection) ([]destination.Rejection, error) {
	var final []destination.Rejection
	unsolved := map[string]bool{} // reasons for which other names did not help
	for len(open) > 0 {
		learned := map[channelType]bool{}
		var again []int
		for _, r := range open {
			m := &messages[r.Index]
			switch {
			case !mayBeConflict(r) || unsolved[r.Reason]:
				final = append(final, r)
			case slices.ContainsFunc(m.Readings, func(v reading.Value) bool { return learned[typeOf(v)] }):
				again = append(again, r.Index)
			default:
				taken, err := w.sendEachReading(ctx, m, learned)
				if err != nil {
					return nil, err
				}
				if !taken {
					unsolved[r.Reason] = true
					final = append(final, r)
				}
			}
		}
		var err error
		open, err = w.sendMessages(ctx, messages, again)
		if err != nil {
			return nil, err
		}
	}
	return final, nil
}

// mayBeConflict keeps a temporary fault of the server from renaming a field. Some versions answer a conflict with 500.
func mayBeConflict(r destination.Rejection) bool {
	return r.Blame == destination.Claimed || r.Blame == destination.Unknown && strings.Contains(r.Reason, "conflict")
}

// sendEachReading writes a message one field at a time, which InfluxDB merges into the same points.
// It adds the conflicts that it finds to learned, and reports whether all readings were taken.
func (w *writer) sendEachReading(ctx context.Context, m *destination.Message, learned map[channelType]bool) (bool, error) {
	for _, v := range m.Readings {
		refused, err := w.sendReading(ctx, *m, v, w.fieldName(m, v))
		if err != nil {
			return false, err
		}
		if len(refused) == 0 {
			continue
		}
		if !mayBeConflict(refused[0]) {
			return false, nil
		}
		refused, err = w.sendReading(ctx, *m, v, fallbackName(m, v))
		if err != nil || len(refused) > 0 {
			return false, err
		}
		w.conflicts[typeOf(v)] = true
		learned[typeOf(v)] = true
	}
	return true, nil
}

func (w *writer) sendReading(ctx context.Context, m destination.Message, v reading.Value, field string) ([]destination.Rejection, error) {
	m.Readings = []reading.Value{v}
	line, err := appendMessage(nil, measurement(w.config), &m, func(*destination.Message, reading.Value) string { return field })
	if err != nil {
		return nil, err
	}
	return w.send(ctx, []part{{lines: line}}, false)
}
