package watson

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

const (
	maxBulk   = 512 << 10       // bytes of a request about many devices
	bulkSpare = 3 * time.Second // what is left to answer in, when there is no time for all of them
)

// maxBulkItems is more than the valid devices that fit into maxBulk. Empty items are ten
// times shorter, but take as much memory.
const maxBulkItems = 20_000

// A bulk is the list of a request about many devices.
type bulk[T any] []T

// UnmarshalJSON implements json.Unmarshaler. It counts the items before it reads them.
func (b *bulk[T]) UnmarshalJSON(data []byte) error {
	var items []struct{}
	_ = json.Unmarshal(data, &items) // reading them reports any mistake
	if len(items) > maxBulkItems {
		return errs.E(errs.Invalid, "the list has more than %d devices; send several requests", maxBulkItems)
	}
	return json.Unmarshal(data, (*[]T)(b))
}

// A deviceName names a device in a list.
type deviceName struct {
	Type string `json:"typeId"`
	ID   string `json:"deviceId"`
}

// A bulkResult says what became of one device of many.
type bulkResult struct {
	deviceName
	Success bool   `json:"success"`
	Token   string `json:"authToken,omitempty"` // of a new one; shown once
	Message string `json:"message,omitempty"`   // why not, or what else was not done
}

// partial answers 202 where not everything was done.
func partial(c *compat.Call, all []bulkResult) (any, error) {
	for _, x := range all {
		if !x.Success {
			c.Status = http.StatusAccepted
		}
	}
	return all, nil
}

// A templateCache reads each device type of a request once.
type templateCache struct {
	devices *devices.Service
	types   map[string]templateResult
}

type templateResult struct {
	typ records.DeviceType
	err error
}

func (t templateCache) get(ctx context.Context, c *compat.Call, id string) (records.DeviceType, error) {
	result, known := t.types[id]
	if !known {
		result.typ, result.err = t.devices.Template(ctx, c.Actor, c.Org, id)
		t.types[id] = result
	}
	return result.typ, result.err
}

// gatewaysFirst returns the indexes of a list, with the devices that name a gateway last, so that it may be in the same list.
func gatewaysFirst(all []newDevice) []int {
	var unattached, attached []int
	for i, x := range all {
		if x.GatewayID == "" {
			unattached = append(unattached, i)
		} else {
			attached = append(attached, i)
		}
	}
	return append(unattached, attached...)
}

func (s *server) addDevices(ctx context.Context, c *compat.Call, in bulk[newDevice]) (any, error) {
	out, want, place, at := make([]bulkResult, len(in)), []devices.NewDevice{}, []int{}, make([]*location, len(in))
	templates := templateCache{s.Registry.Devices, map[string]templateResult{}}
	for _, i := range gatewaysFirst(in) {
		x := in[i]
		out[i].deviceName = deviceName{x.Type, x.ID}
		template, err := templates.get(ctx, c, x.Type)
		if code := errs.CodeOf(err); code == errs.NotFound || code == errs.Invalid {
			out[i].Message = errs.Message(err)
			continue
		}
		if err != nil {
			return nil, err
		}
		d, token, err := x.device(template)
		if err == nil {
			at[i], err = x.place()
		}
		if err != nil {
			out[i].Message = errs.Message(err)
			continue
		}
		want, place = append(want, devices.NewDevice{Device: d, Token: token}), append(place, i)
	}
	made, err := s.Registry.Devices.CreateDevices(ctx, c.Actor, c.Org, want)
	if err != nil {
		return nil, err
	}
	for j, m := range made {
		if x := &out[place[j]]; m.Err != nil {
			x.Message = errs.Message(m.Err)
		} else {
			x.Success, x.Token = true, m.Token.Reveal()
			if !s.locate(ctx, c, m.Device, at[place[j]]) {
				x.Message = "the device was made, but its location was not kept; set it again"
			}
		}
	}
	return partial(c, out)
}

// each does one thing to many devices, as long as there is time.
func each[T any](ctx context.Context, c *compat.Call, in []T, name func(T) deviceName, do func(T) error) (any, error) {
	out := make([]bulkResult, len(in))
	for i, x := range in {
		out[i].deviceName = name(x)
		err := errs.E(errs.Unavailable, "there was no time left for it; send it again")
		if end, ok := ctx.Deadline(); !ok || time.Until(end) > bulkSpare {
			err = do(x)
		}
		if errs.CodeOf(err) == errs.Denied {
			return nil, err
		}
		out[i].Success, out[i].Message = err == nil, errs.Message(err)
	}
	return partial(c, out)
}

// removeDevices deletes devices. One that is not there, or not for this caller, counts
// as deleted.
func (s *server) removeDevices(ctx context.Context, c *compat.Call, in bulk[deviceName]) (any, error) {
	// The Python SDK takes only 200 for a success, and those for Node and Java only 201.
	if strings.HasPrefix(c.Request.UserAgent(), "python-requests/") {
		c.Status = http.StatusOK
	}
	return each(ctx, c, in, func(d deviceName) deviceName { return d }, func(d deviceName) error {
		err := s.Registry.Devices.DeleteDevice(ctx, c.Actor, c.Org, d.Type, d.ID)
		if errs.CodeOf(err) == errs.NotFound {
			return nil
		}
		return err
	})
}

func (s *server) updateDevices(ctx context.Context, c *compat.Call) (any, error) {
	type change struct {
		deviceName
		deviceChange
	}
	var in bulk[change]
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	return each(ctx, c, in, func(x change) deviceName { return x.deviceName }, func(x change) error {
		_, err := s.changeDevice(ctx, c, x.deviceName, x.deviceChange)
		return err
	})
}
