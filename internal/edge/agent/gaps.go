package agent

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/localmqtt"
)

const (
	gapsFile = "gaps.json"
	// gapsSize has room for all gaps. The file always has that size, so that it can be overwritten on a full disk.
	gapsSize = 8192
)

// gaps remembers the most recent periods whose readings are lost, for the agent's report.
type gaps struct {
	disk disk

	mu  sync.Mutex // guards all and its file
	all []link.EdgeGap
}

func openGaps(d disk) *gaps {
	g := &gaps{disk: d}
	if b, err := readFile(d, gapsFile, maxPosition); err != nil || json.Unmarshal(b, &g.all) != nil {
		g.all = nil
	}
	g.save()
	return g
}

// save writes the file if it can. The report has the gaps in any case.
func (g *gaps) save() {
	b, err := json.Marshal(g.all)
	if err != nil {
		return
	}
	b = fmt.Appendf(nil, "%-*s", gapsSize, b)
	if writeAtomic(g.disk, gapsFile, b) == nil {
		return
	}
	f, err := g.disk.Open(gapsFile, os.O_WRONLY)
	if err != nil {
		return
	}
	defer f.Close()
	if _, err := f.WriteAt(b, 0); err == nil {
		_ = f.Sync()
	}
}

// add notes a gap, or extends the last gap with the same reason if the two are close. Refused
// readings share one gap, or each reading of a slow source would push another gap out.
func (g *gaps) add(x link.EdgeGap) {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.IndexFunc(g.all, func(old link.EdgeGap) bool {
		near := x.From.Sub(old.To).Abs() < max(time.Minute, x.To.Sub(x.From)/10)
		return old.Reason == x.Reason && x.Reason != lossCut && (near || x.Reason == lossRefused)
	})
	if i >= 0 {
		x = joinGaps(g.all[i], x)
		g.all = slices.Delete(g.all, i, i+1)
	}
	for len(g.all) >= link.MaxGaps { // a power cut every evening must not push the other gaps out
		oldest := max(slices.IndexFunc(g.all, isRoutine), 0)
		g.all = slices.Delete(g.all, oldest, oldest+1)
	}
	g.all = append(g.all, x)
	g.save()
}

// joinGaps returns x, widened to include an earlier gap with the same reason. That may be the zero gap.
func joinGaps(earlier, x link.EdgeGap) link.EdgeGap {
	if earlier.Reason == "" {
		return x
	}
	if earlier.From.Before(x.From) {
		x.From = earlier.From
	}
	if earlier.To.After(x.To) {
		x.To = earlier.To
	}
	x.Readings += earlier.Readings
	return x
}

// isRoutine reports whether a gap is one that each stop of the agent may leave.
func isRoutine(x link.EdgeGap) bool {
	return x.Reason == lossCut || x.Readings == 0 && strings.HasPrefix(x.Reason, localmqtt.GapPrefix)
}

func (g *gaps) list() []link.EdgeGap {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.all)
}

// account counts the readings in a dropped segment that the server does not have.
func (s *spool) account(g segment, p position) {
	gap, lost := link.EdgeGap{Reason: lossFull}, uint64(0)
	var last []byte
	for offset := int64(len(segmentMagic)); offset < g.size; {
		some, next, err := readSegment(s.disk, g, offset, g.first, math.MaxUint64, backlogTurn)
		if err == nil {
			err = s.keys.open(g, some)
		}
		offset = next
		if err != nil {
			lost = p.owes(g.first, g.last)
			gap.Readings = int64(lost)
			break
		}
		for _, r := range some {
			if p.owes(r.seq, r.seq) == 0 {
				continue
			}
			lost += weight(r)
			if r.source != sourceDropped {
				gap.Readings++
			}
			last = r.payload
			if gap.From.IsZero() {
				gap.From = timeOf(last)
			}
		}
	}
	if lost > 0 {
		gap.To = timeOf(last)
		gap.From = cmp.Or(gap.From, gap.To)
		s.log.Warn("spool: full, dropped the oldest readings", "readings", gap.Readings, "from", gap.From, "to", gap.To)
		s.count(gap, lost)
	}
}

// timeOf returns the time of a reading or, if that cannot be read, the present.
func timeOf(payload []byte) time.Time {
	var t time.Time
	var fields map[string]json.RawMessage // a struct would also match a point called "Time"
	if json.Unmarshal(payload, &fields) != nil || json.Unmarshal(fields["time"], &t) != nil {
		return time.Now().UTC()
	}
	return t
}

// room returns about how many more bytes fit into the spool before it drops readings that the server does not have.
func (s *spool) room() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, room := s.protect.Load(), s.limit
	for _, g := range s.segments {
		if p.owes(g.first, g.last) > 0 {
			room -= g.size
		}
	}
	return max(room, 0)
}

// usage returns how many readings wait for the server, and the size of the spool.
func (s *spool) usage() (waiting, size int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.protect.Load()
	for _, g := range s.segments {
		waiting += int64(p.owes(g.first, g.last))
	}
	return max(waiting-int64(len(p.Received)), 0), s.bytes()
}
