package registry_test

import (
	"reflect"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
)

func TestBootstrapOnce(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	w.DB.Fail(iamtest.ErrDisk)
	_, err := w.Bootstrap(ctx)
	iamtest.WantCode(t, err, errs.Unavailable)
	w.DB.Fail(nil)
	if orgs, _, err := w.Orgs.Orgs(ctx, w.Admin, iam.Page{}); err != nil || len(orgs) != 0 {
		t.Fatalf("an interrupted first start left %+v %v", orgs, err)
	}

	var wg sync.WaitGroup
	results := make(chan registry.BootstrapResult, 4)
	for range cap(results) {
		wg.Go(func() {
			b, err := w.Bootstrap(ctx)
			if err != nil {
				t.Error(err)
			}
			results <- b
		})
	}
	wg.Wait()
	close(results)
	var first []registry.BootstrapResult
	for b := range results {
		if !b.Already {
			first = append(first, b)
		} else if !reflect.DeepEqual(b, registry.BootstrapResult{Already: true, Org: records.Org{ID: b.Org.ID}}) || b.Org.ID == "" {
			t.Errorf("shown again: %+v", b)
		}
	}
	if len(first) != 1 {
		t.Fatalf("%d first starts", len(first))
	}
	b := first[0]
	g, err := w.Verifier.Verify(ctx, iamtest.DeviceLogin(b.Org.ID, b.Device.Type+":"+b.Device.ID, b.DeviceToken))
	require.OK(t, err)
	if g.Principal() != b.Device.Principal() {
		t.Error(g.Principal())
	}
	_, err = w.Verifier.Verify(ctx, iamtest.ApplicationLogin(b.Application, b.ApplicationToken))
	require.OK(t, err)
	w.SignIn(t, b.ConsoleCode)
	if b := w.Bootstrapped(t); !b.Already || !b.SignedIn {
		t.Errorf("%+v", b)
	}
}

func TestReissueUntilSomebodySignedIn(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	_, err := w.Reissue(ctx)
	iamtest.WantCode(t, err, errs.NotFound)
	first := w.Bootstrapped(t)
	second, err := w.Reissue(ctx)
	require.OK(t, err)
	if second.Org.ID != first.Org.ID || second.Administrator != first.Administrator {
		t.Errorf("%+v, first %+v", second, first)
	}
	_, _, err = w.People.SignIn(ctx, first.ConsoleCode, "", "")
	iamtest.WantCode(t, err, errs.Unauthenticated)
	// What does not sign anybody in goes on.
	_, err = w.Verifier.Verify(ctx, iamtest.DeviceLogin(first.Org.ID, "sensor:sensor-1", first.DeviceToken))
	require.OK(t, err)
	_, err = w.Verifier.Verify(ctx, iamtest.ApplicationLogin(first.Application, first.ApplicationToken))
	require.OK(t, err)
	if second.DeviceToken.Reveal()+second.ApplicationToken.Reveal() != "" {
		t.Error("tokens were shown again")
	}

	require.OK(t, w.Orgs.DeleteOrg(ctx, w.Admin, first.Org.ID)) // which a person outlives
	third, err := w.Reissue(ctx)
	require.OK(t, err)
	w.SignIn(t, third.CLICode)
	_, err = w.Reissue(ctx)
	iamtest.WantCode(t, err, errs.Conflict)
}
