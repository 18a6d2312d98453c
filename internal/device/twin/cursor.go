package twin

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A cursor names the stored position of one partition's session.
type cursor struct {
	Org       auth.OrgID
	Layout    engine.Layout
	Partition int
	Restored  time.Time     // as of Config.Restored, before the session was claimed
	Session   string        // the same in all partitions
	Opened    engine.Offset // the position when openCursor returned
}

// row returns the table and the condition of the cursor's row, with the value for $2.
func (c cursor) row() (table, where string, value any) {
	if c.Partition == 0 {
		return "twin_position", ` WHERE org = $1 AND session = $2`, c.Session
	}
	return "twin_partition", ` WHERE org = $1 AND part = $2`, c.Partition
}

func (c cursor) read(ctx context.Context, from store.Viewer) (engine.Offset, error) {
	table, where, value := c.row()
	position, err := store.Value[engine.Offset](ctx, from, `SELECT position FROM `+table+where, c.Org, value)
	return position, errs.While("read position", err)
}

func (c cursor) move(ctx context.Context, tx *store.Tx, from, to engine.Offset) error {
	table, where, value := c.row()
	res, err := tx.ExecContext(ctx, `UPDATE `+table+` SET position = $3`+where+` AND position = $4`, c.Org, value, int64(to), int64(from))
	return store.Found(res, err, errors.New("the events have counted already"))
}

// find sets Session and Opened.
func (c *cursor) find(ctx context.Context, from store.Viewer) (err error) {
	c.Session, err = store.Value[string](ctx, from, `SELECT session FROM twin_position WHERE org = $1`, c.Org)
	if err != nil {
		return err
	}
	c.Opened, err = c.read(ctx, from)
	return err
}

// openCursor completes c, and creates its row if that is missing. With restart, the cursor is for a new session, and
// starts at position 0. The session also gets a new name, unless it shares its name with the sessions of other partitions.
func (s *Service) openCursor(ctx context.Context, c cursor, restart bool) (cursor, error) {
	ctx = store.ForOrg(ctx, string(c.Org))
	if !restart {
		if err := c.find(ctx, s.DB); !errors.Is(err, sql.ErrNoRows) {
			return c, err
		}
	}
	err := s.DB.Update(ctx, func(tx *store.Tx) error {
		otherwise := `NOTHING`
		if c.Layout.Partitions() == 1 {
			otherwise = `UPDATE SET session = excluded.session, position = 0`
		} else if c.Partition == 0 {
			otherwise = `UPDATE SET position = 0`
		}
		const first = `INSERT INTO twin_position (org, session, position) VALUES ($1, $2, 0) ON CONFLICT (org) DO `
		if err := store.Exec(ctx, tx, first+otherwise, c.Org, "state-"+rand.Text()); err != nil {
			return err
		}
		if c.Partition > 0 {
			const further = `INSERT INTO twin_partition (org, part, position) VALUES ($1, $2, 0) ON CONFLICT (org, part) DO UPDATE SET position = 0`
			if err := store.Exec(ctx, tx, further, c.Org, c.Partition); err != nil {
				return err
			}
		}
		return c.find(ctx, tx)
	})
	return c, errs.While("name session", err)
}

// Rewind resets the positions that are beyond the ends of their queues, or new events would be mistaken for counted ones. Call it before Run.
func (s *Service) Rewind(ctx context.Context, org auth.OrgID, ends map[engine.SessionID]engine.Offset) error {
	ctx = store.ForOrg(ctx, string(org))
	c := cursor{Org: org}
	if err := c.find(ctx, s.DB); err != nil {
		return store.NoRow(err, nil)
	}
	session := engine.SessionID{Owner: self(org), Client: c.Session}
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		for c.Partition = range engine.MaxPartitions {
			table, where, value := c.row()
			end := int64(ends[session.In(c.Partition)])
			if err := store.Exec(ctx, tx, `UPDATE `+table+` SET position = $3`+where+` AND position > $3`, org, value, end); err != nil {
				return err
			}
		}
		return nil
	})
}
