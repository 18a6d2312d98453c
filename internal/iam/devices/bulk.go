package devices

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	bulkAtOnce = 100             // devices in one transaction: others wait no longer for it
	bulkSpare  = 3 * time.Second // what is left to answer in
)

// A NewDevice is a device to be made, with the token that it has already; empty: none.
type NewDevice struct {
	records.Device
	Token   secret.String
	NoSCRAM bool // the token is to work only as a password, which saves most of the time
}

// A MadeDevice is what became of a NewDevice.
type MadeDevice struct {
	records.Device
	Token secret.String // never shown again
	Err   error         // why it was not made
	// Unconfirmed says that Err may be that of the commit, so the device may exist all the same.
	Unconfirmed bool
}

// CreateDevices creates many devices, each or not, and says what became of each. Who
// has not enough time gets errs.Unavailable for the rest, which can be sent again, as can
// those after a transaction that failed: what was made is always told, because its token
// would be lost.
func (r *Service) CreateDevices(ctx context.Context, a iam.Actor, org auth.OrgID, all []NewDevice) ([]MadeDevice, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.DeviceWrite, rbac.WholeOrg)
	if err != nil {
		return nil, err
	}
	made := make([]MadeDevice, len(all))
	for i, d := range all {
		made[i].Device = d.Device
		made[i].Org, made[i].Maker = org, a.Principal
	}
	// The keys of the next transaction's devices are derived while this one is written.
	next := r.prepare(org, all[:min(bulkAtOnce, len(all))])
	for from := 0; from < len(all); from += bulkAtOnce {
		to := min(from+bulkAtOnce, len(all))
		ready := next()
		if end, ok := ctx.Deadline(); ok && time.Until(end) < bulkSpare {
			failAll(made[from:], errs.E(errs.Unavailable, "there was no time left for it; send it again"))
			return made, nil
		}
		next = r.prepare(org, all[to:min(to+bulkAtOnce, len(all))])
		if err := r.createSome(ctx, a, org, ready, made[from:to]); err != nil {
			failAll(made[to:], err)
			break
		}
	}
	next() // no goroutine outlives the call
	return made, nil
}

func failAll(made []MadeDevice, err error) {
	for i := range made {
		made[i].Err = err
	}
}

// A preparedToken is the token of a new device with its keys, or why the device is invalid.
type preparedToken struct {
	fresh tokens.Fresh
	err   error
}

// prepare starts to check devices and to derive the keys of their tokens, on all cores.
// The caller must call wait, which returns the results in the order of all.
func (r *Service) prepare(org auth.OrgID, all []NewDevice) (wait func() []preparedToken) {
	prepared := make([]preparedToken, len(all))
	todo := make(chan int, len(all))
	for i := range all {
		todo <- i
	}
	close(todo)
	var workers sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), len(all)) {
		workers.Go(func() {
			for i := range todo {
				prepared[i].fresh, prepared[i].err = r.tokenFor(org, all[i])
				runtime.Gosched() // whoever holds the store's write lock must not wait for a core
			}
		})
	}
	return func() []preparedToken {
		workers.Wait()
		return prepared
	}
}

// tokenFor checks a device, and returns its token as it is stored.
func (r *Service) tokenFor(org auth.OrgID, d NewDevice) (tokens.Fresh, error) {
	d.Org = org
	if err := checkDevice(d.Device); err != nil {
		return tokens.Fresh{}, err
	}
	if d.NoSCRAM {
		return tokens.WithoutSCRAM(d.Principal(), d.Token)
	}
	return r.tokens.ChosenFresh(d.Principal(), d.Token)
}

// createSome makes devices in one transaction, as far as they can be made. It returns an
// error if the transaction as a whole failed.
func (r *Service) createSome(ctx context.Context, a iam.Actor, org auth.OrgID, prepared []preparedToken, made []MadeDevice) error {
	written := false
	insert := func(tx *store.Tx) ([]iam.Effect, error) {
		var did []iam.Effect
		var names []records.DeviceName
		// The transaction still ends with the caller's context. Watching it for each statement takes a goroutine.
		ctx := context.WithoutCancel(ctx)
		batch, err := r.newInsertBatch(ctx, tx, org, made)
		if err != nil {
			return nil, err
		}
		for i := range made {
			made[i].Err = prepared[i].err
			if made[i].Err != nil {
				continue
			}
			// What is there is found before it is inserted: PostgreSQL goes on with no
			// transaction in which a statement failed.
			if batch.existing[made[i].Name()] {
				made[i].Err = errs.E(errs.Conflict, "device %q of type %q exists", made[i].ID, made[i].Type)
				continue
			}
			d, e, err := batch.insert(ctx, made[i].Device, prepared[i].fresh)
			if c := errs.CodeOf(err); c == errs.NotFound || c == errs.Invalid { // its type or its gateway; nothing was written
				made[i].Err = err
				continue
			}
			if err != nil {
				return nil, err
			}
			made[i].Device, did = d, append(did, e)
			names = append(names, d.Name())
		}
		if _, err := r.regroup(ctx, tx, org, names...); err != nil {
			return nil, err
		}
		if err := warnOfCutOff(ctx, tx, org, names...); err != nil {
			return nil, err
		}
		written = true
		return did, nil
	}
	err := r.core.ChangeMany(ctx, a, insert)
	if errs.CodeOf(err) == errs.Conflict { // somebody made one of them meanwhile; now it is seen
		err = r.core.ChangeMany(ctx, a, insert)
	}
	for i := range made {
		switch {
		case prepared[i].err != nil:
			made[i].Err = prepared[i].err
		case made[i].Err != nil:
		case err != nil:
			made[i].Err, made[i].Unconfirmed = err, written
		default:
			made[i].Token = prepared[i].fresh.Token
		}
	}
	return err
}
