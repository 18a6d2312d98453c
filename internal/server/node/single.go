package node

import (
	"context"
	"sync"

	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

// A single server has control, front and store in one process and one data folder.
type single struct {
	*Node
	own      ownFront
	stamping sync.Mutex // one saveStamp at a time
}

func newSingle(n *Node) *single {
	s := &single{Node: n, own: ownFront{n: n}}
	n.front = &s.own
	return s
}

// openSingle makes n a single server.
func openSingle(ctx context.Context, n *Node) error {
	s := newSingle(n)
	n.addLoop("memory", tuneCollector)
	n.addLoop("memory", func(ctx context.Context) { giveBack(ctx, n.engine.Pack) })
	return runSteps(ctx,
		s.openOffline, n.prepareServing,
		n.checkRollback, s.keepStamping, s.markStores,
		s.own.listen, n.listenHTTPS,
		n.bootstrap, n.reissueCodes,
	)
}

// openOffline loads all that is stored, and opens no port.
func (s *single) openOffline(ctx context.Context) error {
	openDatabase := func(ctx context.Context) error { return s.openOwnDatabase(ctx, nil) }
	return runSteps(ctx, s.openFolder, s.checkFolder, openDatabase, s.openRegistry, s.openStores, s.openServices)
}

func (s *single) openStores(ctx context.Context) (err error) {
	s.own.engine, err = s.openEngine(ctx, s.folder.engineOptions(embedded.Options{
		LimitLog: s.limitLog,
		Warn:     s.warnings.Add,
		Ended:    func(id engine.SessionID) { s.own.broker.SessionEnded(id) },
		Pausing:  func(id engine.PartitionID, paused bool) { s.own.broker.Wills().Pausing(s.engine, id, paused) },
	}))
	if err != nil {
		return err
	}
	if err := s.openSeries(s.seriesOptions()); err != nil {
		return err
	}
	return s.openBlobs(ctx)
}
