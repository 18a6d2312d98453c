package alarm

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/series"
	"github.com/keepmq/keepmq/internal/store"
)

// A board is the running rules of one organisation.
type board struct {
	mu     sync.Mutex // guards the fields below, and is held while changes are stored
	loaded bool
	rules  map[string][]*running // by channel
}

// A running rule has a watch for each source.
type running struct {
	Rule
	watches map[string]*watch
}

// A change is an alarm that rings or clears, as its watch was at that moment.
type change struct {
	rule   *running
	source string
	watch
}

// watchOf returns the watch for a source, or nil if the rule is not for it.
func (r *running) watchOf(source string, now time.Time) *watch {
	if r.watches[source] == nil && (r.Source == "" || r.Source == source) && len(r.watches) < series.MaxPerOrg {
		r.watches[source] = &watch{heard: now}
	}
	return r.watches[source]
}

func (s *Service) board(org auth.OrgID) *board {
	b, _ := s.boards.LoadOrStore(org, &board{})
	return b.(*board)
}

// Reload reads an organisation's rules and alarms again, after a restore.
func (s *Service) Reload(org auth.OrgID) { s.boards.Store(org, &board{}) }

// judge stores the changes that fn finds. After an error the board starts again from what is stored.
func (s *Service) judge(ctx context.Context, org auth.OrgID, fn func(*board, time.Time) []change) (err error) {
	ctx = store.ForOrg(ctx, string(org))
	b := s.board(org)
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.loaded {
		err = s.load(ctx, org, b)
	}
	if err == nil {
		err = s.apply(ctx, org, fn(b, time.Now()))
	}
	if b.loaded = err == nil; err != nil {
		b.rules = nil
	}
	return err
}

// Observe applies an organisation's rules to new readings.
func (s *Service) Observe(ctx context.Context, org auth.OrgID, readings []series.Reading) error {
	return s.judge(ctx, org, func(b *board, now time.Time) (changes []change) {
		for _, x := range readings {
			for _, r := range b.rules[x.Channel] {
				if w := r.watchOf(x.Source, now); w != nil && w.observe(&r.Rule, x, now) {
					changes = append(changes, change{r, x.Source, *w})
				}
			}
		}
		return changes
	})
}

func (b *board) tick(now time.Time) (changes []change) {
	for _, rules := range b.rules {
		for _, r := range rules {
			if r.For == 0 && r.Silent == 0 {
				continue
			}
			for source, w := range r.watches {
				if w.tick(&r.Rule, now) {
					changes = append(changes, change{r, source, *w})
				}
			}
		}
	}
	return changes
}

// load reads the rules. Those that are running already keep their watches.
func (s *Service) load(ctx context.Context, org auth.OrgID, b *board) error {
	rules, err := s.rules(ctx, org)
	if err != nil {
		return err
	}
	old, fresh := b.rules, map[string][]*running{}
	b.rules = map[string][]*running{}
	for _, rule := range rules {
		r := &running{rule, map[string]*watch{}}
		if i := slices.IndexFunc(old[r.Channel], func(x *running) bool { return x.Name == r.Name && x.Created.Equal(r.Created) }); i >= 0 {
			r = old[r.Channel][i]
		} else {
			fresh[r.Channel] = append(fresh[r.Channel], r)
			if err := s.restore(ctx, org, r); err != nil {
				return err
			}
		}
		b.rules[r.Channel] = append(b.rules[r.Channel], r)
	}
	if len(fresh) == 0 {
		return nil
	}
	return s.resume(ctx, org, fresh)
}

// restore reads which alarms of a rule stand.
func (s *Service) restore(ctx context.Context, org auth.OrgID, r *running) error {
	if r.Source != "" {
		r.watchOf(r.Source, time.Now()) // it can be silent before its first reading
	}
	alarms, err := s.selectAlarms(ctx, `org = $1 AND rule = $2`, org, r.Name)
	for _, a := range alarms {
		if w := r.watchOf(a.Source, time.Now()); w != nil {
			w.standing, w.settled = w.standing || a.State != Cleared, max(w.settled, a.reading/1000)
		}
	}
	return err
}

// resume shows rules the latest reading of each source. Delays and silences count
// from now: the server does not know what happened while it was down.
func (s *Service) resume(ctx context.Context, org auth.OrgID, rules map[string][]*running) error {
	names, err := s.History.Store.Names(ctx, org, "")
	if err != nil {
		return err
	}
	var changes []change
	for _, name := range names {
		if rules[name.Channel] == nil {
			continue
		}
		_, err := s.History.Store.Read(ctx, org, name, func(v series.View) error {
			p, ok, err := v.Last()
			for _, r := range rules[name.Channel] {
				w := r.watchOf(name.Source, time.Now())
				if w != nil && ok && !w.standing && p.Time >= r.Created.UnixMilli() && w.observe(&r.Rule, series.Reading{Time: p.Time, Value: p.Sum, Text: p.Text}, time.Now()) {
					changes = append(changes, change{r, name.Source, *w})
				}
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return s.apply(ctx, org, changes)
}
