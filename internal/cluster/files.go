package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/group"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

const (
	stageFile rpc.Method[replica.File, none]      = "stage-file" // the callee fetches it from the caller
	readFile  rpc.Stream[replica.File, fileChunk] = "read-file"

	fileChunkSize = 256 << 10
	// stragglerWait is how long an upload waits for the other replicas once a majority has its file.
	stragglerWait = 2 * time.Second
)

// A fileChunk is a piece of a file.
type fileChunk struct {
	Applied uint64 // the last change to the files before the sender looked for this one
	Data    []byte
}

// A fileCopier implements replica.Copier.
type fileCopier struct {
	c    *Cluster
	life context.Context // of the replica
}

func (f fileCopier) Enabled() bool { return f.c.roster.get().placed() }

func (f fileCopier) Stage() replica.Stage { return f.c.stage() }

func (c *Cluster) stage() replica.Stage { return replica.Stage(filepath.Join(c.cfg.Dir, stageName)) }

func (f fileCopier) Distribute(ctx context.Context, file replica.File) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	voters := f.c.localStatus(Control).Voters
	results := make(chan error, len(voters))
	for _, id := range voters {
		go func() {
			var err error
			if id != f.c.id {
				_, err = callNode(ctx, f.c, id, stageFile, file)
			}
			results <- err
		}()
	}
	copies, majority := 0, len(voters)/2+1
	var failure error
	for range voters {
		if err := <-results; err != nil {
			failure = err
			continue
		}
		copies++
		if copies == majority {
			time.AfterFunc(stragglerWait, cancel)
		}
	}
	if copies < majority {
		return errs.Wrap(errs.Unavailable, failure, "too few nodes could store the file; see keepmq cluster status, and try again")
	}
	return nil
}

func (f fileCopier) Fetch(index uint64, file replica.File) (removedBy uint64, err error) {
	var failure error
	for _, r := range f.c.roster.get().replicas(Control) {
		if r.Node == f.c.id {
			continue
		}
		applied, err := f.c.copyFile(f.life, r.Node, file)
		lacksIt := errors.Is(err, io.EOF) || errors.Is(err, replica.ErrWrongDigest)
		switch {
		case err == nil:
			return 0, nil
		case lacksIt && applied >= index:
			removedBy = max(removedBy, applied)
		case !lacksIt && f.c.Answers(r.Node):
			return 0, fmt.Errorf("fetch an artifact from node %d: %w", r.Node, err) // that node may have it
		default:
			failure = fmt.Errorf("fetch an artifact from node %d: %w", r.Node, err)
		}
	}
	if removedBy > index {
		return removedBy, nil
	}
	alone := slices.Equal(f.c.localStatus(Control).Voters, []uint64{f.c.id}) // after a recovery
	if failure != nil && !alone {
		return 0, failure
	}
	f.c.cfg.Log.Error("no node has the file of an artifact; upload it again", "file", file.Name)
	return 0, nil
}

// copyFile stages a file that another node has. The error is io.EOF if that node has none of that size.
func (c *Cluster) copyFile(ctx context.Context, from uint64, file replica.File) (applied uint64, err error) {
	link, err := c.linkTo(ctx, from)
	if err != nil {
		return 0, errors.New(err.Error()) // never io.EOF
	}
	defer link.Close()
	r, w := io.Pipe()
	var reading sync.WaitGroup
	reading.Go(func() {
		defer w.Close()
		for chunk, err := range readFile.Call(ctx, link, file) {
			if err == nil {
				applied = max(applied, chunk.Applied)
				_, err = w.Write(chunk.Data)
			}
			if err != nil {
				_ = w.CloseWithError(errors.New(err.Error())) // never io.EOF
				return
			}
		}
	})
	_, err = c.stage().Write(file, r)
	_ = r.Close() // never fails
	reading.Wait()
	return applied, err
}

// sendFile answers readFile. It sends no data if this node lacks the file.
func (c *Cluster) sendFile(_ context.Context, file replica.File, send func(fileChunk) error) error {
	var applied uint64
	f, err := c.stage().Open(file)
	if local := c.replicas[Control].Load(); local != nil && errors.Is(err, fs.ErrNotExist) {
		local.Read(func(m group.Machine) {
			if control, ok := m.(*replica.Control); ok {
				applied = control.FilesApplied()
				f, err = control.OpenFile(file.Name)
			}
		})
	}
	if errors.Is(err, fs.ErrNotExist) {
		return send(fileChunk{Applied: applied})
	}
	if err != nil {
		return err
	}
	defer f.Close()
	buffer := make([]byte, fileChunkSize)
	for {
		n, err := f.Read(buffer)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := send(fileChunk{Applied: applied, Data: buffer[:n]}); err != nil {
			return err
		}
	}
}
