package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/durable"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/group"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

// These calls take an epoch, and audit a command that uses the FormerData of that epoch.
const (
	auditFormerExport  rpc.Method[uint64, none] = "audit-former-export"
	auditFormerDiscard rpc.Method[uint64, none] = "audit-former-discard"
)

// FormerData is the replicas that a node has set aside when another region was promoted.
type FormerData struct {
	Promotion Promotion `json:"promotion"`
	Folder    string    `json:"folder"`
	Bytes     int64     `json:"bytes"`
	Groups    []int     `json:"groups"`
	Lacks     []int     `json:"missing_groups"` // only other nodes have these
	Store     string    `json:"store"`          // the cluster's kind of database

	kinds []Kind
	stage replica.Stage
}

// ListFormer returns what the node in dir has set aside, the oldest first. The node may be running.
func ListFormer(dir string) ([]FormerData, error) {
	_, file, err := load(dir)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(filepath.Join(dir, formerName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	r := file.get()
	all := []FormerData{}
	for _, e := range entries {
		epoch, err := strconv.ParseUint(e.Name(), 10, 64)
		if err != nil {
			continue
		}
		f, err := readFormer(dir, filepath.Join(dir, formerName, e.Name()), r, Promotion{Epoch: epoch})
		if err != nil {
			return nil, err
		}
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b FormerData) int { return cmp.Compare(a.Promotion.Epoch, b.Promotion.Epoch) })
	return all, nil
}

// StoppedAsFormer returns the replicas of the stopped node in dir, which has not learnt of a
// promotion. gap is the time up to which the promoted region is complete. Do not discard them.
func StoppedAsFormer(dir string, gap time.Time) (FormerData, error) {
	_, file, err := load(dir)
	if err != nil {
		return FormerData{}, err
	}
	return readFormer(dir, dir, file.get(), Promotion{Control: gap, Messages: gap, History: gap})
}

// readFormer describes the groups in a folder of the node in dir. It uses p unless the folder records its own promotion.
func readFormer(dir, folder string, r *roster, p Promotion) (FormerData, error) {
	f := FormerData{Promotion: p, Folder: folder, Groups: []int{}, Lacks: []int{},
		Store: r.Store, kinds: r.kinds(), stage: replica.Stage(filepath.Join(dir, stageName))}
	err := f.read()
	return f, errs.While(folder, err)
}

func (f *FormerData) read() error {
	// Without a readable promotion, as after an interrupted Discard, its times are zero and all data counts as missing.
	if text, err := os.ReadFile(filepath.Join(f.Folder, promotionName)); err == nil {
		_ = json.Unmarshal(text, &f.Promotion)
	}
	for n := range f.kinds {
		if _, err := os.Stat(groupDir(f.Folder, n)); err == nil {
			f.Groups = append(f.Groups, n)
		} else {
			f.Lacks = append(f.Lacks, n)
		}
	}
	return filepath.WalkDir(f.Folder, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		f.Bytes += info.Size()
		return nil
	})
}

// Copies opens the groups in the folder scratch, so that the data itself never changes.
func (f FormerData) Copies(scratch string) Copies {
	fill := func(_ context.Context, n int, dir string) (group.Stopped, error) {
		stopped, err := group.ReadStopped(groupDir(f.Folder, n))
		if err != nil {
			return stopped, err
		}
		return stopped, replica.CopyClosed(stopped.State, dir)
	}
	return Copies{Kinds: f.kinds, dir: scratch, stage: f.stage, fill: fill}
}

// Discard deletes the data.
func (f FormerData) Discard() error {
	if err := os.RemoveAll(f.Folder); err != nil {
		return err
	}
	return durable.Sync(filepath.Dir(f.Folder))
}

// AuditExport records that the node's FormerData of an epoch is about to be exported.
func (c *Client) AuditExport(ctx context.Context, epoch uint64) error {
	_, err := auditFormerExport.Call(ctx, c.link, epoch)
	return err
}

// AuditDiscard records that the node's FormerData of an epoch is about to be discarded.
func (c *Client) AuditDiscard(ctx context.Context, epoch uint64) error {
	_, err := auditFormerDiscard.Call(ctx, c.link, epoch)
	return err
}

func (a admin) auditFormer(action string) func(context.Context, uint64) (none, error) {
	return func(ctx context.Context, epoch uint64) (none, error) {
		return none{}, a.Audit(ctx, a.from, action, fmt.Sprint("epoch ", epoch))
	}
}
