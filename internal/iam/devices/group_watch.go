package devices

import (
	"context"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A changeWatch collects the devices that are created or changed while an organisation's devices are read
// outside a transaction. A later transaction then needs to read only those again.
type changeWatch struct {
	org auth.OrgID

	mu    sync.Mutex // guards names
	names []records.DeviceName
}

// watchChanges starts a watch, which the caller must delete from r.changeWatches.
// Each change is either in the watch, or visible to reads that begin after the call.
func (r *Service) watchChanges(ctx context.Context, org auth.OrgID) (*changeWatch, error) {
	w := &changeWatch{org: org}
	r.changeWatches.Store(w, nil)
	// Updates are serialised, so this waits for any update that has missed the watch.
	return w, r.core.DB.Update(ctx, func(*store.Tx) error { return nil })
}

// noteChanges adds devices to the watches of their organisation.
func (r *Service) noteChanges(org auth.OrgID, names []records.DeviceName) {
	for key := range r.changeWatches.Range {
		if w, ok := key.(*changeWatch); ok && w.org == org {
			w.add(names)
		}
	}
}

func (w *changeWatch) add(names []records.DeviceName) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.names) <= changedAtOnce {
		w.names = append(w.names, names...)
	}
}

// changed returns the devices so far, some perhaps twice.
func (w *changeWatch) changed() ([]records.DeviceName, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.names) > changedAtOnce {
		return nil, errs.E(errs.Conflict, "more than %d devices have changed while the group was read; try again when fewer are changing", changedAtOnce)
	}
	return w.names, nil
}
