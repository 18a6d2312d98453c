package sqlite

import (
	"errors"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/storetest"
)

// A pair is a leader, and a follower that gets each change twice.
type pair struct {
	store.DB
	leader, follower *DB
	index            uint64
	refuse           error
}

// newPair starts from an old schema, so that the migrations are replicated too.
func newPair(t *testing.T) *pair {
	t.Helper()
	check := func(db *DB, err error) *DB {
		t.Helper()
		require.OK(t, err)
		t.Cleanup(func() { db.Close() })
		return db
	}
	path := olderFile(t)
	old := check(OpenAt(t.Context(), path, Version()-1))
	require.OK(t, errors.Join(old.CopyTo(path+"1"), old.CopyTo(path+"2")))
	p := &pair{leader: check(OpenReplica(t.Context(), path+"1")), follower: check(OpenReplica(t.Context(), path+"2"))}
	return p.lead(t)
}

func (p *pair) lead(t *testing.T) *pair {
	var err error
	p.DB, err = p.leader.Lead(t.Context(), func(change []byte, commit func(uint64) error) error {
		if p.refuse != nil {
			return p.refuse
		}
		p.index++
		return errors.Join(p.follower.Replay(p.index, change), p.follower.Replay(p.index, change), commit(p.index))
	})
	require.OK(t, err)
	return p
}

func (p *pair) Close() error { return errors.Join(p.leader.Close(), p.follower.Close()) }

// To reopen is to fail over.
func TestReplicaContract(t *testing.T) {
	storetest.Test(t, func(t *testing.T) store.DB { return newPair(t) }, func(t *testing.T, db store.DB) store.DB {
		p := db.(*pair)
		p.leader, p.follower = p.follower, p.leader
		return p.lead(t)
	})
}

func TestReplicasStayEqual(t *testing.T) {
	p, ctx := newPair(t), t.Context()
	run := func(db store.DB, text string, args ...any) error {
		return db.Update(ctx, func(tx *store.Tx) error {
			_, err := tx.ExecContext(ctx, text, args...)
			return err
		})
	}
	err := run(p, `CREATE TABLE x (v)`)
	for _, v := range []any{nil, []byte(nil), []byte{}, "", "\xff", int64(-1 << 63), 7, 2.0, true} {
		err = errors.Join(err, p.Update(ctx, func(tx *store.Tx) error {
			return tx.QueryRowContext(ctx, `INSERT INTO x VALUES ($1) RETURNING 1`, v).Scan(new(int))
		}))
	}
	if p.refuse = errors.New("no majority"); !errors.Is(run(p, `DELETE FROM x`), p.refuse) {
		t.Error("a change was committed without a majority")
	}
	var rows [2]string
	for i, db := range []*DB{p.leader, p.follower} {
		err = errors.Join(err, db.read.QueryRow(`SELECT group_concat(typeof(v) || hex(v)) FROM x`).Scan(&rows[i]))
	}
	p.refuse = nil
	if err != nil || rows[0] != rows[1] {
		t.Errorf("%q, %v", rows, err)
	}
	if err := errors.Join(run(p.follower, `DELETE FROM x WHERE v = 7`), run(p, `DELETE FROM x`)); err == nil || !strings.Contains(err.Error(), "differs") {
		t.Errorf("a follower with other rows went on: %v", err)
	}
}

func FuzzSteps(f *testing.F) {
	f.Add([]byte("\x83\x61a\x81\x01\x01\x83\x60\x80\x20"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if steps, _ := parseSteps(b); len(steps) > len(b) {
			t.Error("more steps than bytes")
		}
	})
}
