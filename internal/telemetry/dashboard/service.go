// Package dashboard keeps dashboards, decides who sees them, and reads what their panels show.
//
// A dashboard grants nothing. Its panels are read with the rights of the viewer,
// so a viewer who is limited to groups gets only their devices. A read-only link
// has the present rights of its maker, and shows its dashboard and nothing else.
package dashboard

import (
	"time"

	"github.com/keepmq/keepmq/internal/base/ratelimit"
	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/device/desired"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// A Config is what a Service works with. All fields are required.
type Config struct {
	DB        store.DB
	Access    access.Checker
	Devices   *devices.Service
	History   *history.Service
	Alarms    *alarm.Service
	Inventory *inventory.Service
	Manage    *mgmt.Service
	Commands  *command.Service
	Desired   *desired.Service
	URL       func() string // of the console, without a final slash
	Now       func() time.Time
}

// A Service is the dashboards of all organisations. It is safe for concurrent use.
type Service struct {
	Config
	linkRequests ratelimit.Limiter[string] // by link
	watches      watches

	// Tests replace these.
	reportBytes int
	summaryTime time.Duration
}

// New returns a Service.
func New(c Config) *Service {
	s := &Service{Config: c, reportBytes: maxReportBytes, summaryTime: maxSummaryTime}
	c.Devices.AddGroupUse(devices.GroupUse{Noun: "dashboard link", Query: `SELECT '' FROM dashboard_link WHERE org = $1 AND group_id = $2`})
	c.History.OnConverted = convertExchanges
	c.History.SetFollower("dashboards", followRedefinition)
	c.Devices.OnSetAside(setAsideExchanges)
	c.Devices.OnHandover(noteDeviceLinks)
	c.Devices.OnHandover(noteOpenLinks)
	s.listen()
	return s
}
