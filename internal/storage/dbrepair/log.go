package dbrepair

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
)

// A log is a write-ahead log that Pebble has yet to replay.
type log struct {
	syncedLog
	framing framing
	batches []batch
	closed  bool // a trailer follows the last batch
}

// A batch is a record of a log.
type batch struct {
	record
	first, next pebble.SeqNum
	stamp       evidence // empty in a log that was written without a Witness
}

// A gap is a stretch of lost batches, between the times of their neighbours.
// A time of 0 is unknown.
type gap struct{ after, before uint64 }

func logName(number uint64) string { return fmt.Sprintf("%06d.log", number) }

func (p *Plan) inspectLogs(m *manifest) error {
	text, err := p.read(markFile)
	if err != nil {
		return err
	}
	mark, ok := parseEvidence(text)
	if text != nil && !ok {
		p.found(Finding{File: markFile, Problem: "this note of the last sync is unreadable, so the logs were checked without it"})
	}
	known := map[uint64]syncedLog{}
	for _, name := range p.names {
		if n, ok := numberOf(name, ".log"); ok {
			known[n] = syncedLog{number: n}
		}
	}
	for _, l := range mark.logs {
		if l.size > 0 {
			known[l.number] = l
		}
	}
	var logs []*log
	for _, n := range slices.Sorted(maps.Keys(known)) {
		if n < m.firstLog {
			continue
		}
		file, err := p.read(logName(n))
		if err != nil {
			return err
		}
		logs = append(logs, parseLog(known[n], file))
	}
	for i := range logs {
		p.inspectLog(logs[i], logs[i+1:], mark)
	}
	return nil
}

// parseLog reads the batches of a log, and what they prove about how much of it was synced.
func parseLog(known syncedLog, file []byte) *log {
	f := logFraming(known.number)
	records := f.scan(file)
	if len(records) == 0 {
		f = firstLogFraming(known.number)
		records = f.scan(file)
	}
	l := &log{syncedLog: known, framing: f}
	var last batch
	for _, r := range records {
		b, ok := parseBatch(r)
		if !ok || b.first < last.next {
			continue
		}
		if b.stamp.at == 0 {
			l.size = max(l.size, uint64(b.end)) // no evidence either way: assume it was acknowledged
		}
		for _, s := range b.stamp.logs {
			if s.number == l.number {
				l.size, l.after = max(l.size, s.size), s.after
			}
		}
		l.batches, last = append(l.batches, b), b
	}
	l.closed = last.end <= len(file) && bytes.HasPrefix(file[last.end:], f.trailer())
	return l
}

func parseBatch(r record) (b batch, ok bool) {
	h, ok := batchrepr.ReadHeader(r.data)
	if !ok {
		return b, false
	}
	b = batch{record: r, first: h.SeqNum, next: h.SeqNum + pebble.SeqNum(h.Count)}
	for entries := batchrepr.Read(r.data); ; {
		kind, data, _, more, err := entries.Next()
		if !more {
			return b, err == nil
		}
		if kind == pebble.InternalKeyKindLogData {
			b.stamp, _ = parseEvidence(data)
		}
	}
}

// inspectLog plans the repair of l, which the logs in later follow.
func (p *Plan) inspectLog(l *log, later []*log, mark evidence) {
	f := l.framing
	// Pebble syncs a log completely before it starts the next one.
	synced := func(at int) bool { return len(later) > 0 || uint64(at+f.header) < l.size }
	var kept []record
	var gaps []gap
	last, flawed := batch{stamp: evidence{at: l.after}}, false
	for _, b := range l.batches {
		if (b.start != last.end || b.corrected) && !synced(last.end) {
			break // a torn tail, which Pebble cuts off here
		}
		if b.start != last.end {
			gaps = append(gaps, gap{last.stamp.at, b.stamp.at})
		}
		kept, last, flawed = append(kept, b.record), b, flawed || b.corrected
	}
	if !l.closed {
		switch {
		case len(later) > 0 && len(later[0].batches) > 0:
			if next := later[0].batches[0]; next.first != last.next {
				gaps = append(gaps, gap{last.stamp.at, next.stamp.at})
			}
			flawed = true
		case uint64(last.end+f.header) < l.size:
			gaps = append(gaps, gap{last.stamp.at, mark.at + 1})
		case len(later) > 0: // nothing synced is missing, but Pebble insists on the trailer
			flawed = true
		}
	}
	if !flawed && len(gaps) == 0 {
		return
	}
	found := Finding{File: logName(l.number), Problem: "the log had damaged bits, which were corrected"}
	if len(gaps) > 0 {
		found.Problem = fmt.Sprintf("part of the log is unreadable or cut off; its %d readable writes were kept", len(kept))
		found.Lost, found.From, found.To = true, timeOf(gaps[0].after), timeOf(gaps[len(gaps)-1].before)
		found.Owners = ownersIn(gaps, mark, append([]*log{l}, later...))
	}
	p.found(found)
	p.steps = append(p.steps, func() error { return p.replace(found.File, f.encode(kept)) })
}

// ownersIn returns the owners whose chain of batches leads into a gap.
func ownersIn(gaps []gap, mark evidence, logs []*log) []string {
	owners, newest := map[string]bool{}, uint64(0)
	follow := func(e evidence) {
		for _, o := range e.owners {
			if slices.ContainsFunc(gaps, func(g gap) bool { return g.after < o.at && o.at < g.before }) {
				owners[o.owner] = true
			}
		}
	}
	for _, g := range gaps {
		newest = max(newest, g.before)
	}
	if mark.at+1 < newest {
		return nil // the mark lags, so an owner whose last batch is in the gap would go unnamed
	}
	follow(mark)
	for _, l := range logs {
		for _, b := range l.batches {
			follow(b.stamp)
		}
	}
	return slices.Sorted(maps.Keys(owners))
}

func timeOf(micros uint64) time.Time {
	if micros == 0 {
		return time.Time{}
	}
	return time.UnixMicro(int64(micros))
}
