package mgmt

import (
	"cmp"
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

// sentFirmware is firmware as devices get it. It has every field, because the Python SDK's network thread dies of a missing one.
type sentFirmware struct {
	Version      string `json:"version"`
	Name         string `json:"name"`
	URI          string `json:"uri"`
	Verifier     string `json:"verifier"`
	State        int    `json:"state"`
	UpdateStatus int    `json:"updateStatus"`
	Updated      string `json:"updatedDateTime"` // empty, as the platform sent it
}

func (f sentFirmware) stored() Firmware {
	return Firmware{Version: f.Version, Name: f.Name, URI: f.URI, Verifier: f.Verifier, State: &f.State, UpdateStatus: &f.UpdateStatus}
}

// firmwareFor returns the firmware that a request names. A download begins afresh. An update builds on what the device
// has reported, because the SDKs overwrite their state with ours, and install only in the state downloaded.
func firmwareFor(k kind, parameters []Parameter, reported Firmware) sentFirmware {
	if k == firmwareDownload {
		reported = Firmware{}
	}
	return sentFirmware{
		Version:  cmp.Or(value(parameters, "version"), reported.Version),
		Name:     cmp.Or(value(parameters, "name"), reported.Name),
		URI:      cmp.Or(value(parameters, "uri"), reported.URI),
		Verifier: cmp.Or(value(parameters, "verifier"), reported.Verifier),
		State:    max(reported.state(), idle),
	}
}

// describesImage reports whether the devices must be told the parameters of an update. A version alone only says what to expect of them.
func (n NewRequest) describesImage() bool {
	if n.Action != FirmwareUpdate || n.AfterDownload {
		return false
	}
	return slices.ContainsFunc(n.Parameters, func(p Parameter) bool { return p.Name != "version" })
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

// namedVersion returns the firmware version in what a device says about itself, or "".
func namedVersion(about records.DetailsChange) string {
	var info records.DeviceInfo
	if json.Unmarshal(about.Info, &info) != nil { // Describe reports what is malformed
		return ""
	}
	return info.FirmwareVersion
}

// noteFirmware takes in the version that a device names, if any, and reports whether that is another than before.
func (s *Service) noteFirmware(ctx context.Context, tx *store.Tx, d Name, m *Managed, version string) (changed bool, err error) {
	if version == "" {
		return false, nil
	}
	changed = version != m.named
	if m.named == "" {
		info, err := json.Marshal(records.DeviceInfo{FirmwareVersion: version})
		if err != nil {
			return false, err
		}
		known, err := s.Devices.Described(ctx, tx, d.Org, d.Type, d.ID, records.DetailsChange{Info: info})
		if err != nil {
			return false, err
		}
		changed = !known
	}
	m.named = version
	if s.FirmwareNamed == nil {
		return changed, nil
	}
	return changed, s.FirmwareNamed(ctx, tx, d, version, changed)
}

// knowsVersion reports whether a version that the device names is no news. After an update, even the same one is.
func (m Managed) knowsVersion(version string) bool {
	hasProgressed := m.Firmware.Updated != nil && !m.Active.After(*m.Firmware.Updated)
	return version == "" || version == m.named && !hasProgressed
}
