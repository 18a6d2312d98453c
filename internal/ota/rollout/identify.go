package rollout

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxAlias is the length of the longest TYPE-ID.
const maxAlias = auth.MaxDeviceName

// Identify returns the principal that the device or gateway TYPE:ID would have.
//
// Some clients cannot send a colon. So name may also be TYPE-ID, which is the form of
// Zephyr's BOARD-HEX, or the ID alone, if exactly one device fits.
func (s *Service) Identify(ctx context.Context, org auth.OrgID, name string) (auth.Principal, error) {
	p := auth.Principal{Org: org, Kind: auth.Device, ID: name}
	exact := strings.Contains(name, ":")
	typ, id := p.TypeAndID()
	isTyped := auth.CheckName("", typ) == nil && auth.CheckDeviceID("", id) == nil
	if exact && !isTyped && auth.CheckDeviceID("", name) != nil {
		return p, errs.E(errs.Unauthenticated, "a device is named TYPE:ID, as in sensor:hall-1")
	}
	var found []auth.Principal
	err := s.view(ctx, org, func(tx *store.Tx) (err error) {
		if isTyped {
			found, err = devicesNamed(ctx, tx, org, typ, id)
			if err != nil || len(found) > 0 {
				return err
			}
		}
		found, err = devicesWithAlias(ctx, tx, org, name)
		return err
	})
	switch {
	case err != nil:
		return p, err
	case len(found) == 1:
		return found[0], nil
	case isTyped:
		return p, nil
	}
	return p, errs.E(errs.Unauthenticated, "no device has this name, or several; use TYPE:ID")
}

// SplitLogin divides TYPE:ID:TOKEN, where the ID or the token may have colons too. It takes the longest ID
// that a device has, or else the shortest.
func (s *Service) SplitLogin(ctx context.Context, org auth.OrgID, typ, rest string) (id, token string, err error) {
	id, token, _ = strings.Cut(rest, ":")
	if !strings.Contains(token, ":") || auth.CheckName("", typ) != nil {
		return id, token, nil //nolint:nilerr // the sign-in refuses an invalid type
	}
	err = s.view(ctx, org, func(tx *store.Tx) error {
		for i := min(len(rest)-1, auth.MaxDeviceID); i > len(id); i-- {
			if rest[i] != ':' || auth.CheckDeviceID("", rest[:i]) != nil {
				continue
			}
			exists, err := records.DeviceExists(ctx, tx, org, typ, rest[:i])
			if err != nil {
				return err
			}
			if exists {
				id, token = rest[:i], rest[i+1:]
				break
			}
		}
		return nil
	})
	return id, token, err
}

// devicesWithAlias returns the devices whose ID or TYPE-ID is alias.
func devicesWithAlias(ctx context.Context, tx *store.Tx, org auth.OrgID, alias string) (found []auth.Principal, err error) {
	if len(alias) > maxAlias {
		return nil, nil
	}
	if auth.CheckDeviceID("", alias) == nil {
		if found, err = devicesNamed(ctx, tx, org, "", alias); err != nil {
			return nil, err
		}
	}
	for i, c := range alias { // types and IDs may contain hyphens too
		if c != '-' || auth.CheckName("", alias[:i]) != nil || auth.CheckDeviceID("", alias[i+1:]) != nil {
			continue
		}
		more, err := devicesNamed(ctx, tx, org, alias[:i], alias[i+1:])
		if err != nil {
			return nil, err
		}
		found = append(found, more...)
	}
	return found, nil
}

// devicesNamed returns up to two devices with an ID. The type "" stands for any.
func devicesNamed(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, id string) ([]auth.Principal, error) {
	type row struct{ name, class string }
	q, args := `SELECT type || ':' || id, class`+records.FromDevices+`AND id = $2`, []any{org, id}
	if typ != "" {
		q, args = q+` AND type = $3`, append(args, typ)
	}
	rows, err := store.Collect(ctx, tx, func(r *row) []any { return []any{&r.name, &r.class} }, q+` LIMIT 2`, args...)
	var found []auth.Principal
	for _, r := range rows {
		p := auth.Principal{Org: org, Kind: auth.Device, ID: r.name}
		if r.class == records.ClassGateway {
			p.Kind = auth.Gateway
		}
		found = append(found, p)
	}
	return found, err
}
