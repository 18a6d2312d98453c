package alarm

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	referralsAtOnce = 1000
	// maxUpdates is how often the rules may change while one batch is judged.
	maxUpdates = 20
)

// A borrower judges readings on the leader of a partition. One goroutine uses it at a time.
type borrower struct {
	conn      *rpc.Conn
	began     int64 // earlier readings are a backlog
	through   int64 // as control knows it
	byID      map[uint64]*borrowedRule
	byChannel map[string][]*borrowedRule
}

type borrowedRule struct {
	Rule
	id       uint64
	members  *nameset.Set    // nil: it has no group or condition, or control has not listed them
	loans    map[string]loan // by source
	earliest int64           // no deadline is before it
}

// Borrow returns the other end of Service.Lend.
func Borrow(conn *rpc.Conn) history.Borrower {
	return &borrower{conn: conn, began: time.Now().UnixMilli()}
}

// Observe implements history.Borrower.
func (b *borrower) Observe(ctx context.Context, readings []tsdb.Reading, changed bool) error {
	if changed {
		if _, err := b.update(ctx); err != nil {
			return err
		}
	}
	if _, err := b.addParts(ctx, readings); err != nil {
		return err
	}
	outdated, err := b.judge(ctx, readings, nil)
	if err != nil {
		return err
	}
	return b.catchUp(ctx, readings, outdated)
}

// Stored implements history.Borrower. A watch that control built during the batch may have missed the batch in the history.
func (b *borrower) Stored(ctx context.Context, readings []tsdb.Reading, changed bool) error {
	return b.catchUp(ctx, readings, changed)
}

// catchUp applies a batch again to the watches that have changed since the batch began.
func (b *borrower) catchUp(ctx context.Context, readings []tsdb.Reading, outdated bool) error {
	for updates := 0; outdated; updates++ {
		if updates == maxUpdates {
			return errs.E(errs.Unavailable, "the alarm rules keep changing")
		}
		changed, err := b.update(ctx)
		if err != nil {
			return err
		}
		added, err := b.addParts(ctx, readings) // for a new rule
		if err != nil {
			return err
		}
		outdated, err = b.judge(ctx, readings, func(key loanKey) bool { return changed(key) || added(key) })
		if err != nil {
			return err
		}
	}
	return nil
}

// addParts has control start the parts that some readings need. It returns a test like that of update.
func (b *borrower) addParts(ctx context.Context, readings []tsdb.Reading) (changed func(loanKey) bool, err error) {
	channels := withoutParts(readings, b.byChannel)
	if channels == nil {
		return func(loanKey) bool { return false }, nil
	}
	_, err = callAddParts.Call(ctx, b.conn, channels)
	if errors.Is(err, rpc.ErrUnknownMethod) { // during a rolling upgrade, control still watches only the plain names
		return func(loanKey) bool { return false }, nil
	}
	if err != nil {
		return nil, err
	}
	return b.update(ctx)
}

// update fetches the changes, and returns a test for the watches that they concern.
func (b *borrower) update(ctx context.Context) (changed func(loanKey) bool, err error) {
	u, err := callUpdate.Call(ctx, b.conn, struct{}{})
	if err != nil {
		return nil, err
	}
	known := b.byID
	b.byID, b.byChannel = map[uint64]*borrowedRule{}, map[string][]*borrowedRule{}
	for _, id := range u.Running {
		r := known[id]
		if r == nil {
			r = &borrowedRule{Rule: u.Added[id], id: id, loans: map[string]loan{}}
		}
		b.byID[id] = r
		b.byChannel[r.Channel] = append(b.byChannel[r.Channel], r)
	}
	joined := map[loanKey]bool{}
	for id, c := range u.Members {
		r := b.byID[id]
		if r.members == nil { // no source has been skipped for this rule
			r.members = new(nameset.Of(c.Joined...))
			continue
		}
		*r.members = r.members.With(c.Joined, c.Left)
		for _, source := range c.Joined {
			joined[loanKey{id, source}] = true
		}
	}
	outgrown := map[uint64]*nameset.Set{}
	for _, id := range u.Unlisted {
		outgrown[id] = b.byID[id].members
		b.byID[id].members = nil
	}
	for key := range u.Recalled {
		if r := b.byID[key.Rule]; r != nil {
			delete(r.loans, key.Source)
		}
	}
	return func(key loanKey) bool {
		passedOver := outgrown[key.Rule] != nil && !outgrown[key.Rule].Has(key.Source)
		return known[key.Rule] == nil || u.Recalled[key] || joined[key] || passedOver
	}, nil
}

// judge applies readings to all watches. When a batch is repeated, the function only selects the watches.
func (b *borrower) judge(ctx context.Context, readings []tsdb.Reading, only func(loanKey) bool) (outdated bool, err error) {
	var all []referral
	for series := range seriesOf(readings, b.byChannel) {
		source := series[0].Source
		var kept []tsdb.Reading
		for _, r := range b.byChannel[series[0].Channel] {
			key := loanKey{r.id, source}
			if only != nil && !only(key) || !r.selects(source, nil) {
				continue
			}
			held, found := r.loans[source]
			if !found && r.members != nil && !r.members.Has(source) {
				continue
			}
			needsControl := b.mayIgnoreTexts(r, series) || slices.ContainsFunc(series, hasEnded)
			if found && (held.Watch == nil || !needsControl && held.Watch.absorb(r.on(source, series[0].Unit), series)) {
				continue
			}
			if kept == nil {
				kept = slices.Clone(series)
			}
			all = append(all, referral{
				Key: key, Watch: held.Watch, Readings: kept, Unit: kept[0].Unit,
				Backlog: kept[0].Arrived < b.began, Again: only != nil,
			})
		}
	}
	return b.refer(ctx, all)
}

// mayIgnoreTexts reports whether the effect of some readings depends on running.ignoresTexts, which only control can answer.
func (b *borrower) mayIgnoreTexts(r *borrowedRule, series []tsdb.Reading) bool {
	if r.Silent == 0 || !slices.ContainsFunc(series, isText) {
		return false
	}
	return slices.ContainsFunc(b.byChannel[r.Channel], func(other *borrowedRule) bool {
		return other.needsNumbers() && other.selects(series[0].Source, nil)
	})
}

// absorb applies readings to a watch, unless they must be sent to control. It reports whether it applied them.
func (p *packedWatch) absorb(r *Rule, series []tsdb.Reading) bool {
	w := p.unpack()
	var gapless coverage // gaps can only keep an alarm from being raised
	for event := range events(series) {
		if len(w.lateViolations(r, event)) > 0 || len(w.observe(r, event, &gapless)) > 0 || w.pendingSince != p.pendingSince {
			return false
		}
	}
	var next packedWatch
	if !next.pack(&w) {
		return false
	}
	*p = next
	return true
}

// refer sends referrals, and replaces their loans by those in the answer.
func (b *borrower) refer(ctx context.Context, all []referral) (outdated bool, err error) {
	for some := range slices.Chunk(all, referralsAtOnce) {
		v, err := callRefer.Call(ctx, b.conn, some)
		if err != nil {
			return false, err
		}
		outdated = outdated || v.Outdated
		for i, x := range some {
			r, granted := b.byID[x.Key.Rule], v.Loans[i]
			if x.Backlog || granted.Deadline <= b.through {
				delete(r.loans, x.Key.Source)
				continue
			}
			r.loans[strings.Clone(x.Key.Source)] = granted
			r.earliest = min(r.earliest, granted.Deadline)
		}
	}
	return outdated, nil
}

// Advance implements history.Borrower. It hands the watches whose deadlines have passed back to control.
func (b *borrower) Advance(ctx context.Context, through int64) error {
	b.through = through
	var due []referral
	for _, r := range b.byID {
		if r.earliest > through {
			continue
		}
		r.earliest = math.MaxInt64
		for source, held := range r.loans {
			if held.Deadline <= through {
				due = append(due, referral{Key: loanKey{r.id, source}, Watch: held.Watch})
			} else {
				r.earliest = min(r.earliest, held.Deadline)
			}
		}
	}
	_, err := b.refer(ctx, due) // the successor of an outdated rule has read the history
	return err
}
