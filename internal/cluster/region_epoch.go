package cluster

import (
	"cmp"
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
)

// ErrNewEpoch ends Run when the node has learnt of a promotion. It must then be opened again.
var ErrNewEpoch = errs.E(errs.Unavailable, "a region was promoted, and this node is restarting; try again")

// promotionName is the file with the Promotion beside the folders that a node has set aside.
const promotionName = "promotion.json"

// A laterEpochError refuses a member that has missed a promotion.
type laterEpochError struct{ roster []byte }

func (laterEpochError) Error() string { return "a region was promoted" }

// refuseEarlierEpoch returns the answer to a caller that has missed a promotion. If from
// is 0, the caller joined the other region too late for this one to hear of it.
func (r *roster) refuseEarlierEpoch(h hello, from uint64) error {
	switch {
	case from != 0:
		return laterEpochError{r.encode()}
	case h.Broker != 0:
		return ErrForgotten
	}
	return errRemoved
}

// beginEpoch stores the roster of a promotion that this node has made. If it cannot, nothing changes.
func (f *rosterFile) beginEpoch(r *roster) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.next.Load() != nil {
		return ErrNewEpoch
	}
	if err := writeFile(f.path, r.encode()); err != nil {
		return err
	}
	f.end(r)
	return nil
}

// supersede stores the roster of another node's promotion. This node stops serving even if its disk is full.
func (f *rosterFile) supersede(r *roster) error {
	defer f.end(r)
	return writeFile(f.path, r.encode())
}

func (f *rosterFile) end(next *roster) {
	f.next.Store(next)
	f.changed.notify()
	if f.superseded != nil {
		f.superseded()
	}
}

// enterEpoch brings a node's folder into the roster's epoch. It can be repeated after a crash.
func enterEpoch(dir string, r *roster, id uint64) error {
	text, err := os.ReadFile(filepath.Join(dir, epochName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	epoch, err := strconv.ParseUint(cmp.Or(string(text), "0"), 10, 64)
	if err != nil || epoch > r.Promotion.Epoch {
		return fmt.Errorf("%s is damaged, or newer than %s; replace this node", filepath.Join(dir, epochName), rosterName)
	}
	p := r.Promotion
	if epoch == p.Epoch {
		return nil
	}
	if epoch != p.Previous { // the times are about other data
		p.Control, p.Messages, p.History = time.Time{}, time.Time{}, time.Time{}
	}
	if !slices.Contains(p.Nodes, id) {
		if err := setAside(dir, r.mostGroups(), p); err != nil {
			return fmt.Errorf("set aside the data from before the promotion of region %s: %w", p.Region, err)
		}
	}
	for _, name := range []string{completeName, promisesName} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return writeFile(filepath.Join(dir, epochName), strconv.AppendUint(nil, p.Epoch, 10)) // commit point
}

// setAside moves the groups' folders out of the way. They may hold changes that the promoted region never got.
func setAside(dir string, groups int, p Promotion) error {
	var present []int
	for n := range groups {
		if _, err := os.Stat(groupDir(dir, n)); !errors.Is(err, fs.ErrNotExist) {
			present = append(present, n)
		}
	}
	if len(present) == 0 {
		return nil
	}
	former := filepath.Join(dir, formerName, strconv.FormatUint(p.Epoch, 10))
	if err := os.MkdirAll(former, 0o700); err != nil {
		return err
	}
	text, _ := json.Marshal(p) // plain data
	if err := errors.Join(writeFile(filepath.Join(former, promotionName), text), durable.Sync(filepath.Dir(former), dir)); err != nil {
		return err
	}
	for _, n := range present {
		if err := os.Rename(groupDir(dir, n), groupDir(former, n)); err != nil {
			return err
		}
	}
	return durable.Sync(former, dir)
}

// hasFormerData reports whether a node keeps something that setAside has moved.
func hasFormerData(dir string) bool {
	entries, _ := os.ReadDir(filepath.Join(dir, formerName)) // usually missing
	return len(entries) > 0
}
