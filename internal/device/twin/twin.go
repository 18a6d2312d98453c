// Package twin makes of what devices say the state that applications read.
//
// A configuration says for a device type which events its devices send, which
// interfaces applications see, and by which expressions the properties of these follow
// from events. It is worked on as a draft, and holds when it is activated. Then each
// event changes the state of its device, which is kept, can be read at any time, and is
// told on topics; rules tell when a condition holds.
//
// It promises that an event that was acknowledged to its device counts once, also after
// a crash, in the order in which the device has sent it; that every state has the form
// that its interface says; and that no expression, schema or event, which strangers
// write, costs more than its share. Organisations without an active configuration cost
// nothing. What is told can come twice after a crash. It does not keep what was before.
package twin

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Config is what a Service works with. All fields are required except Now.
type Config struct {
	DB      store.DB
	Devices *devices.Service // decides who may do what
	Engine  engine.Engine    // has the events, and tells of states
	Ring    *keyring.Ring
	Log     *slog.Logger
	Now     func() time.Time // nil: time.Now

	// AwaitDevices waits until mappings have registered the devices of the events so far. It may be nil.
	AwaitDevices func(context.Context, auth.OrgID)
	// Dial, in a cluster, reaches the workers from NewWorker. It may be nil.
	Dial worklink.Dial
	// Restored returns when an organisation was last restored from a backup, or the zero time. nil: never.
	Restored func(auth.OrgID) time.Time
}

// A Service has the states of the devices of one store. Its methods may be called from
// any goroutine.
type Service struct {
	Config
	supervisor *consumer.Supervisor
	busy       chan struct{} // has room for as many organisations as compute at one time

	claimed map[auth.OrgID]bool // who may have a session in the engine; used by Run only

	mu         sync.Mutex // guards the fields below
	feeds      map[auth.OrgID]*orgFeeds
	footprints map[auth.OrgID]map[string]footprint // by type
}

// New returns the Service of c.DB.
func New(c Config) *Service {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Restored == nil {
		c.Restored = func(auth.OrgID) time.Time { return time.Time{} }
	}
	return &Service{Config: c, supervisor: consumer.NewSupervisor(), claimed: map[auth.OrgID]bool{},
		busy: make(chan struct{}, runtime.GOMAXPROCS(0)), feeds: map[auth.OrgID]*orgFeeds{}, footprints: map[auth.OrgID]map[string]footprint{}}
}

// now returns the time as precisely as it is stored.
func (s *Service) now() time.Time { return s.Now().UTC().Truncate(time.Microsecond) }

// view runs fn for a, who must be allowed to see the types of org.
func (s *Service) view(ctx context.Context, a iam.Actor, org auth.OrgID, fn func(context.Context, *store.Tx) error) error {
	ctx, _, err := s.Devices.Reach(ctx, a, org, rbac.TypeRead, rbac.Shared)
	if err != nil {
		return err
	}
	return outage.Wrap(s.DB.View(ctx, func(tx *store.Tx) error { return fn(ctx, tx) }))
}

// change runs fn for a, who must be allowed to change the types of org, and the record
// of it in one transaction. fn returns what is to be said there.
func (s *Service) change(ctx context.Context, a iam.Actor, org auth.OrgID, action, target string, fn func(context.Context, *store.Tx) (map[string]any, error)) error {
	ctx, _, err := s.Devices.Reach(ctx, a, org, rbac.TypeWrite, rbac.WholeOrg)
	if err != nil {
		return err
	}
	return outage.Wrap(s.DB.Update(ctx, func(tx *store.Tx) error {
		detail, err := fn(ctx, tx)
		if err != nil {
			return err
		}
		return a.Record(ctx, tx, org, action, target, detail)
	}))
}

// outage is what callers see when the store fails.
const outage errs.Outage = "device states are unavailable now; try again"

// newID returns an id that comes after those before. It has 24 hexadecimal digits, as
// programs for the Watson IoT Platform expect.
func newID(now time.Time) string {
	var b [14]byte
	binary.BigEndian.PutUint64(b[:], uint64(now.UnixMilli()))
	_, _ = rand.Read(b[8:]) // it never fails
	return hex.EncodeToString(b[2:])
}

// maxQuoted limits how much untrusted text a message repeats.
const maxQuoted = 100
