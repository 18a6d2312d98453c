package watson

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

// managementRoutes are those of what devices are asked to do.
func (s *server) managementRoutes() []compat.Route {
	const (
		requests = "/mgmt/requests"
		request  = requests + "/{id}"
		status   = request + "/deviceStatus"
		bundles  = "/mgmt/custom/bundle"
		bundle   = bundles + "/{bundle}"
	)
	return []compat.Route{
		{Method: "GET", Path: "/device/types/{type}/devices/{device}/mgmt", Needs: rbac.DeviceRead, Status: 200, Do: s.getManaged},
		{Method: "GET", Path: requests, Needs: rbac.DeviceRead, Status: 200, Do: s.listRequests},
		{Method: "POST", Path: requests, Needs: rbac.DeviceManage, Status: 202, Do: s.initiate, Body: 1 << 20}, // 5000 devices
		{Method: "GET", Path: request, Needs: rbac.DeviceRead, Status: 200, Do: s.getRequest},
		{Method: "DELETE", Path: request, Needs: rbac.DeviceManage, Status: 204, Do: doByID("id", s.Manage.Delete)},
		{Method: "POST", Path: request + "/cancel", Needs: rbac.DeviceManage, Status: 200, Do: s.cancelRequest},
		{Method: "GET", Path: status, Needs: rbac.DeviceRead, Status: 200, Do: s.listStatus},
		{Method: "GET", Path: status + "/{type}/{device}", Needs: rbac.DeviceRead, Status: 200, Do: s.getStatus},
		{Method: "GET", Path: bundles, Needs: rbac.DeviceRead, Status: 200, Do: s.listBundles},
		{Method: "POST", Path: bundles, Needs: rbac.TypeWrite, Status: 201, Do: withBody(s.createBundle)},
		{Method: "GET", Path: bundle, Needs: rbac.DeviceRead, Status: 200, Do: s.getBundle},
		{Method: "PUT", Path: bundle, Needs: rbac.TypeWrite, Status: 200, Do: withBody(s.updateBundle)},
		{Method: "DELETE", Path: bundle, Needs: rbac.TypeWrite, Status: 204, Do: doByID("bundle", s.Manage.DeleteBundle)},
	}
}

type managed struct {
	Dormant  bool            `json:"dormant"` // never: then it is managed no more
	Until    *time.Time      `json:"dormantDateTime,omitempty"`
	Active   time.Time       `json:"lastActivityDateTime"`
	Supports map[string]bool `json:"supports"`
	Firmware mgmt.Firmware   `json:"firmware"`
}

func (s *server) getManaged(ctx context.Context, c *compat.Call) (any, error) {
	m, err := s.Manage.Managed(ctx, c.Actor, nameOf(c))
	if err != nil {
		return nil, err
	}
	out := managed{Active: utc(m.Active), Firmware: m.Firmware, Supports: map[string]bool{mgmt.DeviceActions: false, mgmt.FirmwareActions: false}}
	if !m.Dormant.IsZero() {
		until := utc(m.Dormant)
		out.Until = &until
	}
	for _, x := range m.Supports {
		out.Supports[x] = true
	}
	return out, nil
}

// A request is one of a device management request of the platform.
type request struct {
	ID         string           `json:"id"`
	Action     string           `json:"action"`
	Parameters []mgmt.Parameter `json:"parameters"`
	Complete   bool             `json:"complete"`
	Initiated  time.Time        `json:"initiatedDateTime"`
	Expires    time.Time        `json:"timeoutDateTime"`
	Devices    int              `json:"deviceCount"`
}

func requestOf(r mgmt.Request) request {
	return request{r.ID, r.Action, append([]mgmt.Parameter{}, r.Parameters...), r.Running == 0, utc(r.Created), utc(r.Expires), r.Devices}
}

const usualPage = 100

func (s *server) listRequests(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, nil)
	if err != nil {
		return nil, err
	}
	size := first(p.Limit, usualPage)
	all, err := s.Manage.Requests(ctx, c.Actor, c.Org, p.After, size+1)
	if err != nil {
		return nil, err
	}
	next := ""
	if len(all) > size {
		all = all[:size]
		next = all[size-1].ID
	}
	return newList(p, all, next, requestOf, func() (int64, error) { return s.Manage.CountRequests(ctx, c.Actor, c.Org) })
}

func first(n, usual int) int {
	if n == 0 {
		return usual
	}
	return n
}

func (s *server) initiate(ctx context.Context, c *compat.Call) (any, error) {
	var in struct {
		Action     string           `json:"action"`
		Parameters []mgmt.Parameter `json:"parameters"`
		Devices    []deviceName     `json:"devices"`
		Timeout    int              `json:"timeout"`
	}
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	n := mgmt.NewRequest{Action: in.Action, Override: c.Query("override") == "true"}
	// Clients send all the parameters they know, empty where they have none.
	n.Parameters = slices.DeleteFunc(in.Parameters, func(p mgmt.Parameter) bool { return p.Value == "" })
	if s := c.Query("timeout"); s != "" {
		t, err := strconv.Atoi(s)
		if err != nil {
			return nil, errs.E(errs.Invalid, "timeout must be a number of seconds")
		}
		in.Timeout = t
	}
	if in.Timeout < 0 || in.Timeout > int(mgmt.MaxTimeout/time.Second) {
		return nil, errs.E(errs.Invalid, "timeout must be at most %d seconds", int(mgmt.MaxTimeout/time.Second))
	}
	n.Timeout = time.Duration(in.Timeout) * time.Second
	for _, d := range in.Devices {
		n.Devices = append(n.Devices, records.DeviceName{Type: d.Type, ID: d.ID})
	}
	r, err := s.Manage.Initiate(ctx, c.Actor, c.Org, n)
	if err != nil {
		return nil, err
	}
	return map[string]string{"reqId": r.ID}, nil
}

func (s *server) getRequest(ctx context.Context, c *compat.Call) (any, error) {
	r, err := s.Manage.Request(ctx, c.Actor, c.Org, c.Path("id"))
	return reply(r, err, requestOf)
}

func (s *server) cancelRequest(ctx context.Context, c *compat.Call) (any, error) {
	if err := s.Manage.Cancel(ctx, c.Actor, c.Org, c.Path("id")); err != nil {
		return nil, err
	}
	return s.getRequest(ctx, c)
}

// A managementStatus is what has become of a request for one device.
type managementStatus struct {
	deviceName
	Status   int       `json:"status"` // 0 success, 1 in progress, 2 failure, 3 time out
	Complete bool      `json:"complete"`
	Message  string    `json:"message,omitempty"`
	Updated  time.Time `json:"updatedDateTime"`
}

func statusOf(p mgmt.Progress) managementStatus {
	status := p.Status
	if status == mgmt.Cancelled {
		status = mgmt.Failed
	}
	return managementStatus{deviceName{p.Device.Type, p.Device.ID}, int(status), status != mgmt.Running, p.Message, utc(p.Updated)}
}

func (s *server) listStatus(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, nil)
	if err != nil {
		return nil, err
	}
	typ, id, _ := strings.Cut(p.After, ":")
	size := first(p.Limit, usualPage)
	all, err := s.Manage.Progress(ctx, c.Actor, c.Org, c.Path("id"), records.DeviceName{Type: typ, ID: id}, size+1)
	if err != nil {
		return nil, err
	}
	next := ""
	if len(all) > size {
		all = all[:size]
		next = all[size-1].Device.Type + ":" + all[size-1].Device.ID
	}
	return newList(p, all, next, statusOf, func() (int64, error) {
		r, err := s.Manage.Request(ctx, c.Actor, c.Org, c.Path("id"))
		return int64(r.Devices), err
	})
}

func (s *server) getStatus(ctx context.Context, c *compat.Call) (any, error) {
	p, err := s.Manage.ProgressOf(ctx, c.Actor, nameOf(c), c.Path("id"))
	return reply(p, err, statusOf)
}

func (s *server) listBundles(ctx context.Context, c *compat.Call) (any, error) {
	all, err := s.Manage.Bundles(ctx, c.Actor, c.Org)
	return append([]mgmt.Bundle{}, all...), err
}

func (s *server) getBundle(ctx context.Context, c *compat.Call) (any, error) {
	return s.Manage.Bundle(ctx, c.Actor, c.Org, c.Path("bundle"))
}

func (s *server) createBundle(ctx context.Context, c *compat.Call, b mgmt.Bundle) (any, error) {
	return s.Manage.PutBundle(ctx, c.Actor, c.Org, b, false)
}

func (s *server) updateBundle(ctx context.Context, c *compat.Call, b mgmt.Bundle) (any, error) {
	if b.ID != "" && b.ID != c.Path("bundle") {
		return nil, errs.E(errs.Invalid, "bundleId does not match the path")
	}
	b.ID = c.Path("bundle")
	return s.Manage.PutBundle(ctx, c.Actor, c.Org, b, true)
}
