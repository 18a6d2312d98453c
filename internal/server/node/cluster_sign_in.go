package node

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/iam/registry"
)

// getFirstCodes returns empty codes once somebody has signed in.
const getFirstCodes rpc.Method[struct{}, FirstCodes] = "first-codes"

// reuseFirstCodes is how long control hands out the same codes. New ones void the old.
const reuseFirstCodes = time.Hour

// FirstCodes are the one-time codes with which the first administrator signs in.
type FirstCodes struct{ Console, CLI string }

// firstCodes lets every node of a cluster show the same codes until somebody has signed in.
type firstCodes struct {
	mu     sync.Mutex // guards the fields below; held while codes are made, so that only one caller does
	codes  FirstCodes
	issued time.Time
}

func (f *firstCodes) get(ctx context.Context, r *registry.Registry) (FirstCodes, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	installation, err := r.Bootstrap(ctx) // the bootstrap is already done, so this only reads
	if err != nil || installation.SignedIn {
		return FirstCodes{}, err
	}
	if time.Since(f.issued) > reuseFirstCodes {
		fresh, err := r.Reissue(ctx)
		if err != nil {
			return FirstCodes{}, err
		}
		f.codes, f.issued = FirstCodes{fresh.ConsoleCode.Reveal(), fresh.CLICode.Reveal()}, time.Now()
	}
	return f.codes, nil
}

// forget makes the next call of get issue new codes.
func (f *firstCodes) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.issued = time.Time{}
}

// AskFirstCodes gets the first codes from the cluster of the node that runs in a data folder.
func AskFirstCodes(ctx context.Context, data string) (FirstCodes, error) {
	nc, err := cluster.DialControl(ctx, filepath.Join(data, clusterFolder), serviceStartInfo)
	if err != nil {
		return FirstCodes{}, err
	}
	link := rpc.Open(nc, nil)
	defer link.Close()
	return getFirstCodes.Call(ctx, link, struct{}{})
}
