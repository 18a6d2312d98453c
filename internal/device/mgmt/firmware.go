package mgmt

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Firmware is that of a device, or part of what is known of it. Its JSON is that of
// the protocol, and what is stored.
type Firmware struct {
	Version      string     `json:"version,omitempty"`
	Name         string     `json:"name,omitempty"`
	URI          string     `json:"uri,omitempty"`
	Verifier     string     `json:"verifier,omitempty"`
	State        *int       `json:"state,omitempty"`        // 0 idle, 1 downloading, 2 downloaded
	UpdateStatus *int       `json:"updateStatus,omitempty"` // 0 success, 1 in progress, more: it failed
	Updated      *time.Time `json:"updatedDateTime,omitempty"`
}

// GrantQuery ends a firmware URI that needs a secret for each device. See Config.Grant.
const GrantQuery = "?keepmq-grant="

// granted returns the parameters of x as its device gets them.
func (s *Service) granted(x due) []Parameter {
	all := slices.Clone(x.parameters)
	for i, p := range all {
		if s.Grant != nil && p.Name == "uri" && strings.HasSuffix(p.Value, GrantQuery) {
			all[i].Value += s.Grant(x.device, x.request)
		}
	}
	return all
}

const unknown = -1

func (f Firmware) state() int  { return orUnknown(f.State) }
func (f Firmware) update() int { return orUnknown(f.UpdateStatus) }

func orUnknown(n *int) int {
	if n == nil {
		return unknown
	}
	return *n
}

// merge takes over what g says.
func (f *Firmware) merge(g Firmware, now time.Time) {
	g.URI, _, _ = strings.Cut(g.URI, GrantQuery) // devices echo it
	for _, x := range []struct{ to, from *string }{{&f.Version, &g.Version}, {&f.Name, &g.Name}, {&f.URI, &g.URI}, {&f.Verifier, &g.Verifier}} {
		if *x.from != "" {
			*x.to = safetext.Bytes(*x.from, maxParameter)
		}
	}
	if g.State != nil {
		f.State = g.State
	}
	if g.UpdateStatus != nil {
		f.UpdateStatus = g.UpdateStatus
	}
	f.Updated = &now
}

// noteFirmware calls FirmwareChanged if what a device says about itself has a new version.
func (s *Service) noteFirmware(ctx context.Context, tx *store.Tx, d Name, about records.DetailsChange) error {
	var info records.DeviceInfo
	if s.FirmwareChanged == nil || json.Unmarshal(about.Info, &info) != nil || info.FirmwareVersion == "" {
		return nil //nolint:nilerr // Describe reports what is malformed
	}
	version, err := json.Marshal(records.DeviceInfo{FirmwareVersion: info.FirmwareVersion})
	if err != nil {
		return err
	}
	known, err := s.Devices.Described(ctx, tx, d.Org, d.Type, d.ID, records.DetailsChange{Info: version})
	if err != nil || known {
		return err
	}
	return s.FirmwareChanged(ctx, tx, d, info.FirmwareVersion)
}
