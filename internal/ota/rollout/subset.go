package rollout

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxListed is how many devices one statement names.
const maxListed = 100

// A list is some devices of one type. Like a span, it has a condition: SQL about a row t of rollout_device.
type list struct {
	typ string
	ids []string
}

func (l list) condition(q *iam.Statement) string {
	return `t.type = ` + q.Arg(l.typ) + ` AND ` + q.In("t.device", l.ids)
}

func listsOf(names []records.DeviceName) (all []list) {
	for _, name := range names {
		if n := len(all); n == 0 || all[n-1].typ != name.Type || len(all[n-1].ids) == maxListed {
			all = append(all, list{typ: name.Type})
		}
		last := &all[len(all)-1]
		last.ids = append(last.ids, name.ID)
	}
	return all
}

// A span is the devices after one name, up to and including another. With a zero last, it has all that follow.
type span struct{ after, last records.DeviceName }

func (s span) reachesEnd() bool { return s.last == records.DeviceName{} }

func (s span) condition(q *iam.Statement) string {
	from := `(t.type, t.device) > (` + q.Arg(s.after.Type) + `, ` + q.Arg(s.after.ID) + `)`
	if s.reachesEnd() {
		return from
	}
	return from + ` AND (t.type, t.device) <= (` + q.Arg(s.last.Type) + `, ` + q.Arg(s.last.ID) + `)`
}

// nextSpan returns a span in which r has at most size devices in a state.
func nextSpan(ctx context.Context, tx *store.Tx, r Rollout, after records.DeviceName, size int, state string) (span, error) {
	next := span{after: after}
	q := iam.Statement{Args: []any{r.org, r.ID, state, size - 1}}
	query := `SELECT type, device FROM rollout_device t WHERE org = $1 AND rollout = $2 AND state = $3 AND ` + next.condition(&q) +
		` ORDER BY type, device LIMIT 1 OFFSET $4`
	last, err := store.List(ctx, tx, (*records.DeviceName).ScanRow, query, q.Args...)
	if len(last) > 0 {
		next.last = last[0]
	}
	return next, err
}

// A rotation is a recurring walk through a rollout's devices in one state, of which each round takes one span.
type rotation struct {
	org                     auth.OrgID
	rollout, state, purpose string
}

// currentSpan returns where a rotation stands. After a restart, that is its beginning.
func (s *Service) currentSpan(ctx context.Context, tx *store.Tx, r Rollout, walk rotation) (span, error) {
	stored, _ := s.rotations.Load(walk)
	after, _ := stored.(records.DeviceName)
	return nextSpan(ctx, tx, r, after, s.atOnce, walk.state)
}

func (s *Service) rotate(walk rotation, done span) {
	if done.reachesEnd() {
		s.rotations.Delete(walk)
		return
	}
	s.rotations.Store(walk, done.last)
}
