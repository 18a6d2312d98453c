package watson

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

type deviceType struct {
	ID          string             `json:"id"`
	Class       string             `json:"classId"`
	Description string             `json:"description,omitempty"`
	Info        records.DeviceInfo `json:"deviceInfo"`
	Metadata    json.RawMessage    `json:"metadata"`
	Created     time.Time          `json:"createdDateTime"`
	Updated     time.Time          `json:"updatedDateTime"`
}

func typeOf(t records.DeviceType) deviceType {
	return deviceType{ID: t.ID, Class: t.Class, Description: t.Description, Info: t.Info, Metadata: object(t.Metadata),
		Created: utc(t.Created), Updated: utc(later(t.Created, t.Updated))}
}

// object returns a stored JSON object, of which an empty one is not stored.
func object(s string) json.RawMessage {
	if s == "" {
		s = "{}"
	}
	return json.RawMessage(s)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func (s *server) listTypes(ctx context.Context, c *compat.Call) (any, error) {
	metadata, names, err := readMetadataFilter(c)
	if err != nil {
		return nil, err
	}
	p, err := pageOf(c, []string{"id", "-id"}, slices.Concat([]string{"id", "classId"}, infoFilters, names)...)
	if err != nil {
		return nil, err
	}
	f := devices.TypeFilter{ID: c.Query("id"), Class: c.Query("classId"), Info: infoOf(c), Metadata: metadata, Descending: c.Query("_sort") == "-id"}
	all, next, err := s.Registry.Devices.DeviceTypes(ctx, c.Actor, c.Org, f, p.Page)
	if err != nil {
		return nil, err
	}
	return newList(p, all, next, typeOf, func() (int64, error) { return s.Registry.Devices.CountDeviceTypes(ctx, c.Actor, c.Org, f) })
}

// A typeChange is what a type is made from, and changed by. What is absent or null
// stays as it is.
type typeChange struct {
	ID          string          `json:"id"`
	Class       string          `json:"classId"`
	Description *string         `json:"description"`
	Info        json.RawMessage `json:"deviceInfo"`
	Metadata    json.RawMessage `json:"metadata"`
	Physical    string          `json:"physicalInterfaceId"`
}

// given returns v, or nil if it is null.
func given(v json.RawMessage) json.RawMessage {
	if string(v) == "null" {
		return nil
	}
	return v
}

func (s *server) createType(ctx context.Context, c *compat.Call, in typeChange) (any, error) {
	t := records.DeviceType{Org: c.Org, ID: in.ID, Class: in.Class, Details: records.Details{Metadata: string(given(in.Metadata))}}
	if in.Description != nil {
		t.Description = *in.Description
	}
	if err := readInfo(in.Info, &t.Info); err != nil {
		return nil, err
	}
	if in.Physical != "" {
		if _, err := s.Twin.Item(ctx, c.Actor, c.Org, twin.Physical, in.Physical, false); err != nil {
			return nil, err
		}
	}
	t, err := s.Registry.Devices.CreateDeviceType(ctx, c.Actor, t)
	if err != nil {
		return nil, err
	}
	if in.Physical != "" {
		if _, err := s.Twin.SetPhysical(ctx, c.Actor, c.Org, t.ID, in.Physical); err != nil {
			// It has no devices yet, and who is refused shall find nothing half made.
			return nil, errors.Join(err, s.Registry.Devices.DeleteDeviceType(ctx, c.Actor, c.Org, t.ID))
		}
	}
	return typeOf(t), nil
}

func readInfo(from json.RawMessage, to *records.DeviceInfo) error {
	if from == nil {
		return nil
	}
	if err := json.Unmarshal(from, to); err != nil {
		return errs.Wrap(errs.Invalid, err, "deviceInfo must be an object of strings")
	}
	return nil
}

func (s *server) updateType(ctx context.Context, c *compat.Call, in typeChange) (any, error) {
	if in.Class != "" {
		t, err := s.Registry.Devices.DeviceType(ctx, c.Actor, c.Org, c.Path("type"))
		if err != nil {
			return nil, err
		}
		if t.Class != in.Class {
			return nil, errs.E(errs.Invalid, "classId cannot be changed; create another type")
		}
	}
	t, err := s.Registry.Devices.DescribeDeviceType(ctx, c.Actor, c.Org, c.Path("type"),
		records.DetailsChange{Description: in.Description, Info: given(in.Info), Metadata: given(in.Metadata)})
	if err != nil {
		return nil, err
	}
	if in.Physical != "" {
		if _, err := s.Twin.SetPhysical(ctx, c.Actor, c.Org, t.ID, in.Physical); err != nil {
			return nil, err
		}
	}
	return typeOf(t), nil
}
