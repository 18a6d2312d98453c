package loginservice_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/loginservice"
	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
	"github.com/keepmq/keepmq/internal/iam/loginservice/logintest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const plant auth.OrgID = "plant1"

// A fleet is the default organisation plant1 with the login service "fleet", beside plant2 without one.
type fleet struct {
	*iamtest.World
	t       *testing.T
	service *logintest.Service
}

func newFleet(t *testing.T) fleet {
	t.Parallel()
	f := fleet{World: iamtest.Plants(t), t: t}
	f.service = f.addService(plant)
	f.setRules("allow write site/%u/#\nallow write by-id/%c")
	return f
}

func settingsOf(s *logintest.Service) loginservice.Change {
	return loginservice.Change{URL: new(s.URL + "/mqtt"), Format: new(httpauth.EMQX), CA: new(s.CA())}
}

func (f fleet) addService(org auth.OrgID) *logintest.Service {
	s := logintest.New(f.t)
	require.OK(f.t, f.Logins.Create(f.t.Context(), f.Admin, org, "fleet", settingsOf(s)))
	return s
}

func (f fleet) setRules(lines string) {
	rules, err := users.ParseRules(lines)
	require.OK(f.t, err)
	require.OK(f.t, f.Users.SetOrgRules(f.t.Context(), f.Admin, plant, rules))
}

func (f fleet) change(c loginservice.Change) {
	f.t.Helper()
	require.OK(f.t, f.Logins.Update(f.t.Context(), f.Admin, plant, "fleet", c))
}

func (f fleet) status() loginservice.Status {
	s, err := f.Logins.Get(f.t.Context(), f.Admin, plant, "fleet")
	require.OK(f.t, err)
	return s
}

func (f fleet) lock(target string) (records.Lock, error) {
	return f.Locks.CreateLock(f.t.Context(), f.Admin, records.Lock{Org: plant, Kind: records.LockPrincipal, Target: target, Reason: "stolen"})
}

func as(user string) auth.Credentials { return iamtest.NameLogin(user, logintest.Password(user)) }

// logsIn checks that a user gets in as a client of the service.
func (f fleet) logsIn(user string) *auth.Grant {
	f.t.Helper()
	return f.SignsIn(f.t, as(user), "external:plant1:fleet:"+user)
}

func (f fleet) verify(c auth.Credentials) error {
	return iamtest.Second(f.Verifier.Verify(f.t.Context(), c))
}

// refused checks the code of a refusal, and that the owner can read its reason.
func (f fleet) refused(c auth.Credentials, code errs.Code, reason string) {
	f.t.Helper()
	iamtest.WantCode(f.t, f.verify(c), code)
	f.mentions(f.RefusalLog.List(string(plant)), reason)
}

func (f fleet) mentions(value any, part string) {
	f.t.Helper()
	if !strings.Contains(fmt.Sprint(value), part) {
		f.t.Errorf("%v lacks %q", value, part)
	}
}

// called checks how often the service was called since the last check.
func (f fleet) called(want int64) {
	f.t.Helper()
	if got := f.service.Calls.Swap(0); got != want {
		f.t.Errorf("the service was called %d times, want %d", got, want)
	}
}

// publishes checks on which topics a grant may publish, before and after its renewal. "!" marks the forbidden ones.
func (f fleet) publishes(g *auth.Grant, topics string) {
	f.t.Helper()
	renewed, err := f.Verifier.Renew(f.t.Context(), g.Ref())
	require.OK(f.t, err)
	for want := range strings.FieldsSeq(topics) {
		name, forbidden := strings.CutPrefix(want, "!")
		if iamtest.Allows(f.t, g, auth.Publish, name) == forbidden || iamtest.Allows(f.t, renewed, auth.Publish, name) == forbidden {
			f.t.Errorf("%v: want %s", g.Principal(), want)
		}
	}
}

// keepsSecret checks that a text is neither in the log, nor in the refusals, nor in a file of the store.
func (f fleet) keepsSecret(text string) {
	f.t.Helper()
	f.Records(f.t) // which unseals the audit log
	all := fmt.Append(nil, f.Log.String(), f.RefusalLog.List(string(plant)), f.status())
	files, _ := filepath.Glob(filepath.Join(f.Dir, "*"))
	for _, name := range files {
		content, _ := os.ReadFile(name) // some are folders
		all = append(all, content...)
	}
	if bytes.Contains(all, []byte(text)) {
		f.t.Errorf("%q is kept in the clear", text)
	}
}
