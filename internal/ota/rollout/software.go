package rollout

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Software is the version of an artifact that a device was last known to run.
type Software struct {
	Name    string    `json:"name" doc:"Of the artifact."`
	Version string    `json:"version"`
	Since   time.Time `json:"since" doc:"When the server learned it."`
}

func (x *Software) fields() []any { return []any{&x.Name, &x.Version, store.Time(&x.Since)} }

// SoftwareOf returns what a device runs, to anybody who may see that device.
func (s *Service) SoftwareOf(ctx context.Context, a iam.Actor, org auth.OrgID, typ, id string) ([]Software, error) {
	_, err := s.Devices.Device(ctx, a, org, typ, id)
	if err != nil {
		return nil, err
	}
	var all []Software
	err = s.view(ctx, org, func(tx *store.Tx) error {
		const q = `SELECT name, version, changed_at FROM device_software WHERE org = $1 AND type = $2 AND device = $3 ORDER BY name`
		all, err = store.Collect(ctx, tx, (*Software).fields, q, org, typ, id)
		return err
	})
	return all, err
}

// Runs takes in the version of an artifact that a device names, whether a rollout includes
// the device or not. It refuses other names, so that a device cannot fill the table.
func (s *Service) Runs(ctx context.Context, device auth.Principal, name, version string) error {
	typ, id := device.TypeAndID()
	named := Software{Name: safetext.Printable(name, 100), Version: safetext.Printable(version, 64)}
	return s.ifNeeded(ctx, device.Org, func(tx *store.Tx) (writer, error) {
		included := false
		write, err := s.edit(ctx, tx, device, func(_ *store.Tx, all []assignment) error {
			i := slices.IndexFunc(all, func(a assignment) bool { return a.in.name == named.Name })
			included = i >= 0
			if !included {
				return nil
			}
			a := &all[i]
			before := a.Runs
			a.runs(a.in, named.Version, s.Now())
			if a.State == Updating && a.Runs != before {
				return choosePrevious(ctx, tx, a.in, &a.Target, a.Runs)
			}
			return nil
		})
		if err != nil || included {
			return write, err
		}
		q := `SELECT COALESCE((SELECT version FROM device_software WHERE org = $1 AND type = $2 AND device = $3 AND name = $4), '')` +
			artifact.FromVersions("$4") + `LIMIT 1`
		known, err := store.Column[string](ctx, tx, q, device.Org, typ, id, named.Name)
		switch {
		case err != nil:
			return nil, err
		case len(known) == 0:
			return nil, errs.E(errs.NotFound, "there is no artifact %.70q", named.Name)
		case sameVersion(known[0], named.Version):
			return nil, nil
		}
		return func() error {
			return s.saveSoftware(ctx, tx, device.Org, records.DeviceName{Type: typ, ID: id}, named)
		}, nil
	})
}

// Installed returns the hawkBit action that brought a device what it runs, unless the
// device is to leave that version.
func (s *Service) Installed(ctx context.Context, device auth.Principal) (a Action, err error) {
	err = s.view(ctx, device.Org, func(tx *store.Tx) error {
		a, err = installedAction(ctx, tx, device)
		return err
	})
	return a, err
}

func installedAction(ctx context.Context, tx *store.Tx, device auth.Principal) (Action, error) {
	const q = `SELECT t.action, r.name, t.offered FROM rollout_device t JOIN rollout r ON r.org = t.org AND r.id = t.rollout
		JOIN device_software w ON w.org = t.org AND w.type = t.type AND w.device = t.device AND w.name = r.name
		WHERE t.org = $1 AND t.type = $2 AND t.device = $3 AND t.state IN ('watching', 'healthy', 'reverted') AND t.via = 'hawkbit'
			AND LTRIM(w.version, 'vV') = LTRIM(t.offered, 'vV')
		ORDER BY t.action DESC LIMIT 1`
	typ, id := device.TypeAndID()
	all, err := store.Collect(ctx, tx, func(a *Action) []any { return []any{&a.ID, &a.Name, &a.Version} }, q, device.Org, typ, id)
	if err != nil || len(all) == 0 {
		return Action{}, err
	}
	a := all[0]
	a.Artifact, _, err = findArtifact(ctx, tx, Rollout{org: device.Org, name: a.Name}, a.Version)
	return a, err
}

// saveSoftware stores what a device runs.
func (s *Service) saveSoftware(ctx context.Context, tx *store.Tx, org auth.OrgID, d records.DeviceName, x Software) error {
	err := s.updateFirmwareVersion(ctx, tx, org, d, x)
	if err != nil {
		return err
	}
	const q = `INSERT INTO device_software (org, type, device, name, version, changed_at) VALUES ($1, $2, $3, $4, $5, $6)
		ON CONFLICT (org, type, device, name) DO UPDATE SET version = excluded.version, changed_at = excluded.changed_at`
	return store.Exec(ctx, tx, q, org, d.Type, d.ID, x.Name, x.Version, s.Now().UnixMicro())
}

// updateFirmwareVersion keeps the firmware version in a device's description up to date,
// if that is evidently a version of this artifact. A managed device sets it itself.
func (s *Service) updateFirmwareVersion(ctx context.Context, tx *store.Tx, org auth.OrgID, d records.DeviceName, x Software) error {
	const unmanaged = `SELECT info` + records.FromDevice + `AND info <> '' AND ` + mgmt.IsUnmanaged
	texts, err := store.Column[[]byte](ctx, tx, unmanaged, org, d.Type, d.ID)
	if err != nil || len(texts) == 0 {
		return err
	}
	var info records.DeviceInfo
	err = json.Unmarshal(texts[0], &info)
	if err != nil || info.FirmwareVersion == "" {
		return err
	}
	ours := `SELECT 1` + artifact.FromVersions("$4") + `AND version IN ($5, 'v' || $5, 'V' || $5)
		UNION ALL SELECT 1 FROM device_software WHERE org = $1 AND type = $2 AND device = $3 AND name = $4 AND version IN ($5, 'v' || $5, 'V' || $5)`
	found, err := store.Column[int](ctx, tx, ours, org, d.Type, d.ID, x.Name, bare(info.FirmwareVersion))
	if err != nil || len(found) == 0 || isAgent(x.Name) {
		return err
	}
	change, err := json.Marshal(records.DeviceInfo{FirmwareVersion: x.Version})
	if err != nil {
		return err
	}
	return s.Devices.Describe(ctx, tx, org, d.Type, d.ID, records.DetailsChange{Info: change})
}
