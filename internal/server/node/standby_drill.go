package node

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/operations/standby"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// drill implements cluster.Config.Drill.
func (m *Member) drill(ctx context.Context, groups cluster.Copies, r *cluster.DrillReport) error {
	key, err := m.folder.master(m.config).Check(ctx)
	if err != nil {
		return err
	}
	if key.Problem != "" {
		return fmt.Errorf("the node could not start again: %s", key.Problem)
	}
	return groups.With(ctx, cluster.Control, func(control *replica.Copy) error {
		if m.config.Store.Driver == config.Postgres {
			return m.drillPostgres(ctx, r, func(db store.DB) error { return m.checkCopy(ctx, db, control, groups, r) })
		}
		db, err := control.Database(ctx)
		if err != nil {
			return err
		}
		return m.checkCopy(ctx, db, control, groups, r)
	})
}

// checkCopy opens db with this node's configuration, as control would, and checks all data. It runs none of control's parts.
func (m *Member) checkCopy(ctx context.Context, db store.DB, control *replica.Copy, groups cluster.Copies, r *cluster.DrillReport) error {
	n, state, err := openCopy(ctx, m.config, m.folder.keys, db, control.Dir)
	if err != nil {
		return err
	}
	defer n.Close()
	if err := runSteps(ctx, n.openRegistry, n.tls.openCertificates); err != nil {
		return err
	}
	if err := m.checkToken(ctx); err != nil {
		return errs.While("the token of the certificate authority", err)
	}
	return state.Check(ctx, control, groups, r)
}

func (m *Member) checkToken(ctx context.Context) error {
	held, err := m.folder.keys.openToken()
	if err != nil || held == nil {
		return err
	}
	return held.Check(ctx)
}

// openCopy opens the keys and the audit log in db, and the artifacts of the control group's copy in dir.
// The Node only borrows db and keys.
func openCopy(ctx context.Context, c config.Config, keys *folderKeys, db store.DB, dir string) (*Node, *standby.State, error) {
	state, err := standby.Open(ctx, keys.master, db)
	if err != nil {
		return nil, nil, err
	}
	n := newNode(c, "", silentLog())
	n.folder, n.db = &folder{path: dir, keys: keys}, db
	n.ring, n.audit = state.Ring, state.Audit
	if err := n.openBlobs(ctx); err != nil {
		return nil, nil, err
	}
	state.Blobs = n.blobs
	return n, state, nil
}
