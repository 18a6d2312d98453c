package usage

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A span is a time that can be looked back on, in equal parts.
type span struct {
	name         string
	width, parts int64 // width in seconds
}

// spans is every span. A width may not change: it is in the store.
var spans = []span{{"hour", 60, 60}, {"day", 15 * 60, 96}, {"month", 6 * 60 * 60, 124}}

// begin returns the Unix second with which the part begins in which t is.
func (s span) begin(t time.Time) int64 { return t.Unix() / s.width * s.width }

// A Point is what an organisation used in a part of time.
type Point struct {
	At          time.Time     // when it begins
	Connections int64         // the most there were
	In, Out     int64         // messages from its clients, and to them
	Bytes       int64         // both ways
	Stored      int64         // bytes that were kept for clients at its end
	KeptIn      time.Duration // 99 of 100 times it took no longer to bring messages to disk, of everybody
}

// Over returns the Points of the last hour, day or month, and how long each is. The last
// one is not over yet.
func (s *Service) Over(ctx context.Context, a iam.Actor, org auth.OrgID, name string) ([]Point, time.Duration, error) {
	ctx, _, err := s.Devices.Reach(ctx, a, org, rbac.LimitRead, rbac.WholeOrg)
	if err != nil {
		return nil, 0, err
	}
	for _, w := range spans {
		if w.name == name {
			all, err := s.read(ctx, org, w)
			return all, time.Duration(w.width) * time.Second, err
		}
	}
	return nil, 0, errs.E(errs.Invalid, "it must be hour, day or month, is %q", name)
}

func (s *Service) read(ctx context.Context, org auth.OrgID, w span) ([]Point, error) {
	var all []Point
	err := outage.Wrap(s.DB.View(ctx, func(tx *store.Tx) error {
		first := w.begin(s.Now()) - (w.parts-1)*w.width
		all = make([]Point, w.parts)
		const q = `SELECT at, connections, received, sent, bytes, stored, kept_in FROM history WHERE org = $1 AND width = $2 AND at >= $3`
		err := store.Each(ctx, tx, func(rows *sql.Rows) error {
			var at, keptIn int64
			var p Point
			if err := rows.Scan(&at, &p.Connections, &p.In, &p.Out, &p.Bytes, &p.Stored, &keptIn); err != nil {
				return err
			}
			p.KeptIn = time.Duration(keptIn) * time.Microsecond
			if i := (at - first) / w.width; i < w.parts { // else the clock was set back
				all[i] = p
			}
			return nil
		}, q, org, w.width, first)
		for i := range all {
			all[i].At = time.Unix(first+int64(i)*w.width, 0).UTC()
		}
		if err != nil {
			return fmt.Errorf("list history: %w", err)
		}
		return nil
	}))
	return all, err
}
