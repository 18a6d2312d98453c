package alarm

import (
	"context"
	"strings"
	"sync"
	"unicode"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxUnmerged bounds the changes that wait to be merged into a standingCache's set.
const maxUnmerged = 20_000

// A standingCache caches the result of Standing. It is read once, and then updated with each commit.
type standingCache struct {
	loading sync.Mutex // held while it is read

	mu      sync.Mutex // guards the fields below
	set     nameset.Set
	loaded  bool
	changes map[string]bool // whether each stands; nil unless it is loaded or being read
}

func (c *standingCache) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.set, c.loaded, c.changes = nameset.Set{}, false, nil
}

// standingName returns an alarm's name in the set. Some topics have none.
func standingName(source, rule string) (name string, ok bool) {
	return source + " " + rule, !strings.Contains(source, " ") && !strings.ContainsFunc(source, unicode.IsControl)
}

func (c *standingCache) note(rule string, sources []string, stands bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changes == nil {
		return
	}
	for _, source := range sources {
		if name, ok := standingName(source, rule); ok {
			c.changes[name] = stands
		}
	}
	if c.loaded && len(c.changes) > maxUnmerged {
		c.merge()
	}
}

func (c *standingCache) merge() {
	var add, remove []string
	for name, stands := range c.changes {
		if stands {
			add = append(add, name)
		} else {
			remove = append(remove, name)
		}
	}
	c.set, c.changes = c.set.With(add, remove), map[string]bool{}
}

// Standing returns the alarms that have not cleared, each as its source, a space and its rule. It checks no permission.
func (s *Service) Standing(ctx context.Context, org auth.OrgID) (nameset.Set, error) {
	c := &s.board(org).standing
	c.loading.Lock()
	defer c.loading.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.loaded {
		c.changes = map[string]bool{}
		c.mu.Unlock()
		set, err := s.readStanding(iam.ForOrg(ctx, org), org)
		c.mu.Lock()
		if err != nil || c.changes == nil { // nil: it was reset meanwhile
			c.changes = nil
			return set, err
		}
		c.set, c.loaded = set, true
	}
	c.merge()
	return c.set, nil
}

func (s *Service) readStanding(ctx context.Context, org auth.OrgID) (nameset.Set, error) {
	const q = `SELECT name FROM alarm_rule WHERE org = $1 UNION SELECT rule FROM alarm_cleanup WHERE org = $1`
	rules, err := store.Column[string](ctx, s.DB, q, org)
	if err != nil {
		return nameset.Set{}, err
	}
	var names []string
	for _, rule := range rules {
		read := func(after string) ([]string, error) {
			const ofAllParts = `SELECT source FROM alarm WHERE org = $1 AND rule = $2 AND cleared_at = 0 AND source > $3 ORDER BY source LIMIT $4`
			return store.Column[string](ctx, s.DB, ofAllParts, org, rule, after, s.batch)
		}
		add := func(sources []string) error {
			for _, source := range sources {
				if name, ok := standingName(source, rule); ok {
					names = append(names, name)
				}
			}
			return nil
		}
		if err := s.eachPage(add, read); err != nil {
			return nameset.Set{}, err
		}
	}
	return nameset.Of(names...), nil
}
