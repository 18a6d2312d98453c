package registry

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func TestScopes(t *testing.T) {
	t.Parallel()
	s, ctx := newScene(t), t.Context()
	limited := s.limitedOwner(t, s.iot)
	own := records.DeviceName{Type: "t", ID: "d"}
	check(t, s.Devices.ChangeGroupDevices(ctx, s.admin, s.iot, "hall", []records.DeviceName{own}, nil))
	may := func(p rbac.Permission, scope rbac.Scope) error {
		t.Helper()
		check(t, s.Access.May(ctx, s.admin, s.iot, p, scope))
		wantCode(t, s.Access.May(ctx, limited, s.twin, p, scope), errs.NotFound)
		return s.Access.May(ctx, limited, s.iot, p, scope)
	}
	check(t, may(rbac.TypeRead, rbac.Shared))
	check(t, may(rbac.DeviceWrite, rbac.SomeDevices))
	check(t, may(rbac.MemberWrite, rbac.SomeAccounts))
	check(t, may(rbac.DeviceWrite, rbac.Device(own)))
	check(t, may(rbac.GroupRead, rbac.Group("hall")))

	wantCode(t, may(rbac.DeviceRead, rbac.WholeOrg), errs.Denied)
	wantCode(t, may(rbac.TypeWrite, rbac.Shared), errs.Denied)
	wantCode(t, may(rbac.DeviceRead, rbac.Device{Type: "g", ID: "g"}), errs.NotFound)
	wantCode(t, may(rbac.GroupRead, rbac.Group("yard")), errs.NotFound)
	if s.Access.May(ctx, s.admin, s.iot, rbac.DeviceRead, nil) == nil {
		t.Error("a check without a scope has passed")
	}
}

// Their names, client ids and topics tell of the devices of all groups.
func TestLimitedAccountSeesNoMQTTUsers(t *testing.T) {
	t.Parallel()
	s, ctx := newScene(t), t.Context()
	limited := s.limitedOwner(t, s.plain)
	_, _, err := s.Users.Users(ctx, limited, s.plain, iam.Page{})
	wantCode(t, err, errs.Denied)
	wantCode(t, second(s.Users.UsersFrom(ctx, limited, s.plain, "a", 0, 10)), errs.Denied)
	wantCode(t, second(s.Users.User(ctx, limited, s.plain, "ann")), errs.Denied)
}

// limitedOwner returns an API key that has every permission, for the new group "hall".
func (s *scene) limitedOwner(t *testing.T, org auth.OrgID) iam.Actor {
	t.Helper()
	check(t, second(s.Devices.CreateGroup(t.Context(), s.admin, records.Group{Org: org, ID: "hall"})))
	rights := records.Application{Org: org, Role: rbac.Owner, Limited: true, Groups: []string{"hall"}}
	key, _, err := s.Applications.CreateApplication(t.Context(), s.admin, rights)
	check(t, err)
	return iam.Actor{Principal: key.Principal()}
}
