// Package bulk finds devices of an organisation, however many it has, by what they are
// and by whether they are connected; and it does one thing with many of them.
//
// It promises that a job goes on after a restart from where it was, and that with each
// device no more is done than whoever began the job may do at that moment. With a device
// that was dealt with just before a crash it can be done again.
package bulk

import (
	"context"
	"log/slog"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/device/lastevent"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/locks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Config is what a Service works with. All fields are required except Now and Atomically.
type Config struct {
	DB        store.DB
	Access    access.Checker
	Devices   *devices.Service
	Locks     *locks.Service // decides who may do what with which devices
	Presence  *presence.Service
	Manage    *mgmt.Service
	Latest    *lastevent.Service
	Inventory *inventory.Service
	Log       *slog.Logger
	Now       func() time.Time // nil: time.Now

	// Atomically is that of the registry. Without it, each device is changed in a transaction of its own.
	Atomically func(context.Context, iam.Actor, auth.OrgID, func(context.Context) error) error
	// Erase erases devices, and returns why each was refused, or nil.
	Erase func(context.Context, iam.Actor, auth.OrgID, []records.DeviceName) ([]error, error)
}

// A Service works with the devices of one store. Its methods may be called from any
// goroutine.
type Service struct {
	Config
	wake background.Signal // there is a new job
}

// New returns the Service of c.DB.
func New(c Config) *Service {
	if c.Now == nil {
		c.Now = time.Now
	}
	return &Service{Config: c, wake: background.NewSignal()}
}
