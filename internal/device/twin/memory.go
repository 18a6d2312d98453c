package twin

import (
	"context"
	"database/sql"
	"math"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Active configurations stay compiled in memory, where they can be far larger than their
// text. These limit the estimated bytes, and are checked on activation.
const (
	maxTypeMemory = 64 << 20
	maxOrgMemory  = 256 << 20
)

// useLess is the advice in the errors about both limits.
const useLess = "use fewer schemas, mappings and rules, and + or * for {n,m} in regular expressions"

var errTypeMemory = errs.E(errs.Invalid, "a type may take %d MiB of memory once compiled; %s", maxTypeMemory>>20, useLess)

// A footprint is the estimated memory of one activation of a type.
type footprint struct {
	activated int64
	bytes     int
}

// noteFootprints remembers the sizes of an organisation's models, so that an activation
// need not compile them all.
func (s *Service) noteFootprints(org auth.OrgID, models map[string]*model) {
	all := make(map[string]footprint, len(models))
	for typ, m := range models {
		all[typ] = footprint{m.activated, m.size}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.footprints[org] = all
}

// activeMemory returns the estimated bytes of the active types that are not in except.
func (s *Service) activeMemory(ctx context.Context, tx *store.Tx, org auth.OrgID, except []string) (int, error) {
	activated, err := activeTypes(ctx, tx, org)
	if err != nil {
		return 0, err
	}
	for _, typ := range except {
		delete(activated, typ)
	}
	s.mu.Lock()
	known := s.footprints[org] // replaced as a whole, never changed
	s.mu.Unlock()

	total := 0
	for typ, at := range activated {
		if f, ok := known[typ]; ok && f.activated == at {
			total += f.bytes
			continue
		}
		p, err := readActive(ctx, tx, org, typ)
		if err != nil {
			return 0, err
		}
		if m, err := p.compiled(at, everyView, math.MaxInt); err == nil { // else it is not in memory
			total += m.size
		}
	}
	return total, nil
}

// activeTypes returns when each active type was activated.
func activeTypes(ctx context.Context, tx *store.Tx, org auth.OrgID) (map[string]int64, error) {
	activated := map[string]int64{}
	const q = `SELECT type, activated_at FROM twin_model WHERE org = $1 AND active <> ''`
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var typ string
		var at int64
		err := rows.Scan(&typ, &at)
		activated[typ] = at
		return err
	}, q, org)
	return activated, err
}
