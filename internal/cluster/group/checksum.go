package group

import (
	"context"
	"errors"
)

// checksumFlag in the number of an empty proposal asks for a checksum. Earlier releases see just an empty proposal.
const checksumFlag = 1 << 63

var (
	// ErrAhead says that a Machine has no checksum for an index, because it includes later changes.
	ErrAhead = errors.New("the state is ahead of the log")
	// ErrDiffers is for Machine.Apply, when a change shows that the state is not the leader's.
	ErrDiffers = errors.New("the replica needs a new copy")
)

// A Checksum is the checksum of a replica's state at one index.
type Checksum struct {
	Index uint64
	Done  bool
	Sum   []byte // nil: it could not be taken
}

// RequestChecksums has all replicas take a checksum at the same index, which it returns.
// Each shows the result in its Status.
func (l *Leader) RequestChecksums() (index uint64, err error) {
	note := func(at uint64) error {
		index = at
		return nil
	}
	err = l.propose(l.g.proposals.Add(1)|checksumFlag, note, nil)
	return index, err
}

// beginChecksum starts a checksum. It blocks the applier only until the machine has pinned its state.
func (g *Group) beginChecksum(index uint64) {
	g.endChecksum()
	ctx, cancel := context.WithCancel(g.life)
	pinned, done := make(chan struct{}), make(chan struct{})
	g.endChecksum = func() {
		cancel()
		<-done
	}
	g.checksum.Store(&Checksum{Index: index})
	g.tasks.Go(func() {
		defer close(done)
		sum, err := g.machine.Sum(ctx, index, func() { close(pinned) })
		if err != nil {
			sum = nil
		}
		if err != nil && !errors.Is(err, ErrAhead) && ctx.Err() == nil {
			g.report("cannot take a checksum", err)
		}
		g.checksum.Store(&Checksum{Index: index, Done: true, Sum: sum})
	})
	select {
	case <-pinned:
	case <-done:
	}
}
