package members_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func TestScopes(t *testing.T) {
	t.Parallel()
	s, ctx := iamtest.NewScene(t), t.Context()
	limited := limitedOwner(t, s, s.IoT)
	own := records.DeviceName{Type: "t", ID: "d"}
	require.OK(t, s.Devices.ChangeGroupDevices(ctx, s.Admin, s.IoT, "hall", []records.DeviceName{own}, nil))
	may := func(p rbac.Permission, scope rbac.Scope) error {
		t.Helper()
		require.OK(t, s.Access.May(ctx, s.Admin, s.IoT, p, scope))
		iamtest.WantCode(t, s.Access.May(ctx, limited, s.Twin, p, scope), errs.NotFound)
		return s.Access.May(ctx, limited, s.IoT, p, scope)
	}
	require.OK(t, may(rbac.TypeRead, rbac.Shared))
	require.OK(t, may(rbac.DeviceWrite, rbac.SomeDevices))
	require.OK(t, may(rbac.MemberWrite, rbac.SomeAccounts))
	require.OK(t, may(rbac.DeviceWrite, rbac.Device(own)))
	require.OK(t, may(rbac.GroupRead, rbac.Group("hall")))

	iamtest.WantCode(t, may(rbac.DeviceRead, rbac.WholeOrg), errs.Denied)
	iamtest.WantCode(t, may(rbac.TypeWrite, rbac.Shared), errs.Denied)
	iamtest.WantCode(t, may(rbac.DeviceRead, rbac.Device{Type: "g", ID: "g"}), errs.NotFound)
	iamtest.WantCode(t, may(rbac.GroupRead, rbac.Group("yard")), errs.NotFound)
	if s.Access.May(ctx, s.Admin, s.IoT, rbac.DeviceRead, nil) == nil {
		t.Error("a check without a scope has passed")
	}
}

// Their names, client ids and topics tell of the devices of all groups.
func TestLimitedAccountSeesNoMQTTUsers(t *testing.T) {
	t.Parallel()
	s, ctx := iamtest.NewScene(t), t.Context()
	limited := limitedOwner(t, s, s.Plain)
	_, _, err := s.Users.Users(ctx, limited, s.Plain, iam.Page{})
	iamtest.WantCode(t, err, errs.Denied)
	iamtest.WantCode(t, iamtest.Second(s.Users.UsersFrom(ctx, limited, s.Plain, "a", 0, 10)), errs.Denied)
	iamtest.WantCode(t, iamtest.Second(s.Users.User(ctx, limited, s.Plain, "ann")), errs.Denied)
}

// limitedOwner returns an API key that has every permission, for the new group "hall".
func limitedOwner(t *testing.T, s *iamtest.Scene, org auth.OrgID) iam.Actor {
	t.Helper()
	require.OK(t, iamtest.Second(s.Devices.CreateGroup(t.Context(), s.Admin, records.Group{Org: org, ID: "hall"})))
	rights := records.Application{Org: org, Role: rbac.Owner, Limited: true, Groups: []string{"hall"}}
	key, _, err := s.Applications.CreateApplication(t.Context(), s.Admin, rights)
	require.OK(t, err)
	return iam.Actor{Principal: key.Principal()}
}
