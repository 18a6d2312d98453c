package alarm

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A rule for silence expects every enabled device that has its channel, also if all of its readings were imported.

// ignoresTexts reports whether r is a rule for silence that takes no text of a source for a sign of life. That holds if a limit or
// a rate watches the same channel of the source: a dead probe that sends "ERR" would otherwise meet neither rule.
//
// A text that is the first reading of a watch counts, so that the silence has a start. While the members of the other rule are
// not loaded, a text neither clears an alarm nor leads to one.
func (r *running) ignoresTexts(source string, w *watch) bool {
	isNew := !w.firing && w.heard == w.judged
	if r.Silent == 0 || isNew {
		return false
	}
	return slices.ContainsFunc(r.board.rules[r.Channel], func(other *running) bool {
		unsure := other.hasMembers() && other.members == nil
		return other.needsNumbers() && other.selects(source, other.members) && (w.firing || !unsure)
	})
}

// showsLife reports whether an event shows that its sensor works. Hubs go on publishing placeholders for a dead sensor.
// A first reading always counts, so that the silence has a start.
func (w *watch) showsLife(event []tsdb.Reading) bool {
	isFirst := !w.firing && w.heard == w.judged
	return isFirst || slices.ContainsFunc(event, func(x tsdb.Reading) bool { return !isPlaceholder(x) })
}

// isCachedRepeat reports whether x only repeats the last reading before a silence, with its old time, as a hub does when it restarts.
// A device whose clock has stopped sends such readings too, but keeps doing so. Repeats therefore end a silence once they have
// gone on for the rule's time. With a rule of 10 minutes, repeats at 12:00 and 12:01 do not; repeats at 12:00, 12:05 and 12:10 do.
func (w *watch) isCachedRepeat(r *Rule, x tsdb.Reading) bool {
	isRepeat := w.firing && w.hasBase && w.base == checksumOf(x) && !x.Arrival
	if !isRepeat {
		return false
	}
	pause := max(x.Arrived-w.heard, 0)
	w.heard += pause
	w.pendingFor += pause
	if pause >= r.Silent.Milliseconds() {
		w.pendingFor = 0
	}
	return w.pendingFor < r.Silent.Milliseconds()
}

// wasCachedRepeat is isCachedRepeat for a watch that is loaded from its stored alarm, and the reading that arrived last.
// The watch was last heard before the silence. A reading from that time which arrived later has not cleared the alarm.
func (w *watch) wasCachedRepeat(r *Rule, x tsdb.Reading) bool {
	isFromThen := x.Time <= w.heard+clockSlack && w.heard-x.Time < r.Silent.Milliseconds()
	return w.firing && !x.Arrival && x.Arrived > w.heard && isFromThen
}

// noteSignOfLife remembers a reading that counts for a rule for silence, so that its repeats are known.
// If the reading was old when it came, old times are usual for this source, and its repeats count at once.
func (w *watch) noteSignOfLife(r *Rule, x tsdb.Reading) {
	w.base = checksumOf(x)
	w.hasBase = x.Arrived-x.Time < r.Silent.Milliseconds()
	w.pendingFor = 0
}

// checksumOf covers the time and the value of a reading. It is the same on every node.
func checksumOf(x tsdb.Reading) float64 {
	b := make([]byte, 0, 64)
	b = binary.BigEndian.AppendUint64(b, uint64(x.Time))
	b = binary.BigEndian.AppendUint32(b, uint32(x.Nanos))
	b = binary.BigEndian.AppendUint64(b, math.Float64bits(x.Value))
	b = append(b, x.Text...)
	return float64(crc32.ChecksumIEEE(b))
}

// isPlaceholder reports whether a reading is a word with which hubs such as Home Assistant say that they have no value.
func isPlaceholder(x tsdb.Reading) bool {
	return strings.EqualFold(x.Text, "unavailable") || strings.EqualFold(x.Text, "unknown")
}

func isText(x tsdb.Reading) bool { return x.Text != "" }

// Imported implements history.Watcher. The rules for silence begin to watch the sources that they did not know.
func (s *Service) Imported(ctx context.Context, org auth.OrgID, readings []tsdb.Reading) {
	err := s.withBoard(ctx, org, func(ctx context.Context, b *board) error {
		l := s.newLoader(b)
		l.justImported = true
		for r := range b.all {
			if r.Silent == 0 {
				continue
			}
			var sources []string
			for _, x := range readings {
				if x.Channel == r.Channel && r.watches.find(x.Source) == nil {
					sources = append(sources, x.Source)
				}
			}
			if err := l.review(ctx, r, sources, true); err != nil {
				return err
			}
		}
		return s.apply(ctx, org, l.changes)
	})
	s.logDelay(ctx, err) // the board is then rebuilt from the history
}

// expectsImported reports whether a source whose channel has only imported readings is a device that should send it.
func (l *loader) expectsImported(ctx context.Context, source string) (bool, error) {
	if _, deleted := mapping.CutFormer(source); deleted {
		return false, nil
	}
	if !l.b.settings.Table.IsDevice(source) {
		return true, nil // a topic
	}
	facts, err := devices.ReadFacts(ctx, l.s.DB, l.b.org, source)
	return facts[source] != nil, err
}

// skipDisabled removes the silence alarms of disabled devices from a batch, and restarts their silence timers.
func (s *Service) skipDisabled(ctx context.Context, tx *store.Tx, org auth.OrgID, batch []change) ([]change, error) {
	r := batch[0].rule
	if r.Silent == 0 {
		return batch, nil
	}
	facts, err := devices.ReadFacts(ctx, tx, org, sourcesOf(batch)...)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(batch, func(c change) bool {
		disabled := facts[c.source] != nil && facts[c.source].Disabled
		if disabled {
			r.restartSilence(c.source, s.now().UnixMilli())
		}
		return disabled
	}), nil
}

func (r *running) restartSilence(source string, now int64) {
	w, found := r.watches.get(source)
	if !found {
		return
	}
	r.recall(source, false)
	w.firing, w.heard = false, now
	r.put(source, &w, 0)
}

// clearDisabled clears a rule's alarms for the silence of devices that were disabled since.
func (s *Service) clearDisabled(ctx context.Context, b *board, r *running) error {
	if r.Silent == 0 {
		return nil
	}
	return s.eachFiring(ctx, b.org, &r.Rule, func(sources []string) error {
		facts, err := devices.ReadFacts(ctx, s.DB, b.org, sources...)
		if err != nil {
			return err
		}
		disabled := slices.DeleteFunc(sources, func(source string) bool { return facts[source] == nil || !facts[source].Disabled })
		if len(disabled) == 0 {
			return nil
		}
		return s.withRule(ctx, b, r, func() error {
			var changes []change
			for _, source := range disabled {
				r.restartSilence(source, s.now().UnixMilli())
				changes = append(changes, change{rule: r, source: source, reason: reasonDeviceDisabled, transition: transition{heard: s.now().UnixMilli()}})
			}
			return s.apply(ctx, b.org, changes)
		})
	})
}
