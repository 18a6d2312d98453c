package rollout

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A firmwareField is the firmware version in a device's description, which lists and conditions read.
//
// It shows the device's version of one artifact: the artifact whose version is in the field, or else the first that the device reports.
// So a reported version replaces one that was typed or imported. A text that is not a version, such as "modem 7", stays.
type firmwareField struct {
	org    auth.OrgID
	device records.DeviceName
	value  string
	named  bool       // the device sets it itself, through device management
	runs   []Software // without the edge agent, which is no firmware
	marked string     // the artifact that it followed when the device last reported a change
}

func readFirmwareField(ctx context.Context, tx *store.Tx, org auth.OrgID, d records.DeviceName) (firmwareField, error) {
	type row struct {
		info, named string
		followed    bool
		Software
	}
	q := `SELECT d.info, d.named, COALESCE(w.name, ''), COALESCE(w.version, ''), COALESCE(w.followed, FALSE)
		FROM (SELECT info, ` + mgmt.NamedVersion + ` AS named` + records.FromDevice + `) AS d
		LEFT JOIN device_software w ON w.org = $1 AND w.type = $2 AND w.device = $3 ORDER BY w.name`
	scan := func(x *row, from store.Scanner) error {
		return from.Scan(sealed.DeviceInfo.Into(&x.info, org, d.Type, d.ID), &x.named, &x.Name, &x.Version, &x.followed)
	}
	rows, err := sealed.List(ctx, tx, scan, q, org, d.Type, d.ID)
	field := firmwareField{org: org, device: d}
	for _, x := range rows {
		field.value, field.named = records.InfoField(x.info, "fwVersion"), x.named != ""
		if x.Name != "" && !isAgent(x.Name) {
			field.runs = append(field.runs, x.Software)
		}
		if x.followed {
			field.marked = x.Name
		}
	}
	return field, err
}

// shows reports whether the field has the version that the device runs of an artifact.
func (f firmwareField) shows(x Software) bool { return f.value != "" && alike(f.value, x.Version) }

// follows reports whether the field is about an artifact. If several have its version, the mark decides.
func (f firmwareField) follows(name string) bool {
	showing := f.showing()
	if slices.Contains(showing, f.marked) {
		return name == f.marked
	}
	return slices.Contains(showing, name)
}

// showing returns the names of the artifacts whose version is in the field.
func (f firmwareField) showing() (names []string) {
	for _, x := range f.runs {
		if f.shows(x) {
			names = append(names, x.Name)
		}
	}
	return names
}

// markFollowed stores which artifact the field is about, if only one has its version. That must happen before another can get the same version.
func (f firmwareField) markFollowed(ctx context.Context, tx *store.Tx) error {
	showing := f.showing()
	if len(showing) != 1 || showing[0] == f.marked {
		return nil
	}
	const q = `UPDATE device_software SET followed = (name = $4) WHERE org = $1 AND type = $2 AND device = $3`
	return store.Exec(ctx, tx, q, f.org, f.device.Type, f.device.ID, showing[0])
}

// checkFirmwareField corrects a field that matches no version that the device runs, for example after an import.
func (s *Service) checkFirmwareField(ctx context.Context, device auth.Principal) error {
	typ, id := device.TypeAndID()
	return s.ifNeeded(ctx, device.Org, func(tx *store.Tx) (writer, error) {
		field, err := readFirmwareField(ctx, tx, device.Org, records.DeviceName{Type: typ, ID: id})
		if err != nil || slices.ContainsFunc(field.runs, field.shows) {
			return nil, err
		}
		for _, x := range field.runs {
			write, err := s.updateFirmwareField(ctx, tx, field, x, "")
			if write != nil || err != nil {
				return write, err
			}
		}
		return nil, nil
	})
}

// updateFirmwareField returns a function that sets the field to x, or nil if the field already shows x or is about something else.
// f was read before x was stored.
func (s *Service) updateFirmwareField(ctx context.Context, tx *store.Tx, f firmwareField, x Software, via string) (writer, error) {
	if isAgent(x.Name) || f.named && (via != Watson || f.shows(x)) {
		return nil, nil
	}
	followed := f.follows(x.Name)
	if f.value != "" && !followed {
		fits, err := couldBeVersionOf(ctx, tx, f.org, x.Name, f.value)
		if err != nil || !fits || slices.ContainsFunc(f.runs, f.shows) {
			return nil, err
		}
	}
	version, err := storedVersion(ctx, tx, f.org, x.Name, x.Version) // so that a condition can name it as the artifact does
	if err != nil || version == f.value {
		return nil, err
	}
	change, err := json.Marshal(records.DeviceInfo{FirmwareVersion: version})
	if err != nil {
		return nil, err
	}
	return func() error {
		err := s.Devices.Describe(ctx, tx, f.org, f.device.Type, f.device.ID, records.DetailsChange{Info: change})
		if err != nil || f.value == "" || followed || f.named {
			return err
		}
		details := map[string]any{"changed": []string{"info"}, "firmware": version, "was": f.value} // somebody had stated that
		return self.Record(ctx, tx, f.org, "device.describe", f.device.String(), details)
	}, nil
}

// artifactsWithVersion returns the names of the artifacts, other than the edge agent, that have a version in some spelling.
func artifactsWithVersion(ctx context.Context, tx *store.Tx, org auth.OrgID, version string) ([]string, error) {
	q := iam.Statement{Args: []any{org}}
	query := `SELECT DISTINCT name` + artifact.FromVersions("name") + `AND ` + q.In("version", spellings(version))
	names, err := store.Column[string](ctx, tx, query, q.Args...)
	return slices.DeleteFunc(names, isAgent), err
}

// couldBeVersionOf reports whether a text is a version of an artifact, or looks like a version and belongs to no other artifact.
func couldBeVersionOf(ctx context.Context, tx *store.Tx, org auth.OrgID, name, text string) (bool, error) {
	names, err := artifactsWithVersion(ctx, tx, org, text)
	return slices.Contains(names, name) || len(names) == 0 && numbered.MatchString(text), err
}
