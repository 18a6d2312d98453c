package route

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestRefusedDefinitions(t *testing.T) {
	f := start(t)
	f.create("there", Spec{From: "a/#", To: "topic:b/{topic}"})
	for want, spec := range map[string]Spec{
		"topic filter":     {From: "a/#/b", To: "topic:x"},
		"begin with $":     {From: "$share/g/a", To: "topic:x"},
		"no destination":   {From: "a", To: "ftp://localhost/"},
		"SCHEME://HOST":    {From: "a", To: "localhost"},
		"cannot read":      {From: "https://localhost/", To: "topic:x"},
		"must be a topic":  {From: "kafka://localhost/t", To: "https://localhost/"},
		"whole levels":     {From: "a", To: "topic:x/{name}"},
		"where is not":     {From: "a", To: "topic:x", Where: "1 +"},
		"transform is not": {From: "a", To: "topic:x", Transform: "$nobody"},
		"only the options": {From: "a", To: "https://localhost/", Options: destination.Options{Table: "t"}},
		"no credentials":   {From: "a", To: "topic:x", Password: secret.New("p")},
		"come back":        {From: "x/#", To: "topic:x/{device}"},
		"through other":    {From: "b/#", To: "topic:a/1"},
		"as %XX":           {From: "a", To: "postgres://u:hunter%zz@localhost/db"},
		"has no certifica": {From: "a", To: "https://localhost/", Options: destination.Options{CA: "x"}},
	} {
		_, err := f.Create(t.Context(), f.owner, ours, "new", spec)
		f.refused(err, errs.Invalid, want)
		if strings.Contains(fmt.Sprint(err), "hunter") {
			t.Errorf("the error has the password: %v", err)
		}
	}
	_, err := f.Create(t.Context(), f.owner, ours, "there", Spec{From: "c", To: "topic:d"})
	f.refused(err, errs.Conflict, "exists")
}

// Without routes.allow, the test's own receiver is out of reach by its address and by its name.
func TestAllowedAddresses(t *testing.T) {
	f := start(t)
	f.stop()
	closed := f.cfg
	closed.Guard = webhook.Guard{}
	f.run(closed)
	spec := f.toReceiver("site/#")
	_, err := f.Create(t.Context(), f.owner, ours, "out", spec)
	f.refused(err, errs.Invalid, "routes.allow")
	spec.To = strings.Replace(spec.To, "127.0.0.1", "localhost", 1)
	f.create("out", spec)
	f.publish(meter1, "1")
	if s := f.await("out", in(delivery.Retrying)); !strings.Contains(s.Error, "routes.allow") {
		t.Errorf("status %+v", s)
	}
	f.has()
}

func TestSecretsStaySealed(t *testing.T) {
	f := start(t)
	ctx := t.Context()
	spec := f.toReceiver("site/#")
	spec.To = strings.Replace(spec.To, "://", "://ann:hunter1@", 1) + "/hunter2?key=hunter3"
	f.status.Store(http.StatusBadGateway)
	f.create("out", spec)
	f.publish(meter1, "1")
	f.await("out", in(delivery.Retrying))
	r, err := f.Get(ctx, f.owner, ours, "out")
	require.OK(t, err)
	var row string
	require.OK(t, f.cfg.DB.View(store.ForAll(ctx), func(tx *store.Tx) error {
		var sealed []byte
		err := tx.QueryRowContext(ctx, `SELECT body, secrets FROM route`).Scan(&row, &sealed)
		row += string(sealed)
		return err
	}))
	stored, err := f.records(ctx, ours)
	require.OK(t, err)
	f.mu.Lock()
	if all := fmt.Sprint(r, row, stored[0].detail(), f.log.String()); strings.Contains(all, "hunter") {
		t.Errorf("a secret shows: %s", all)
	}
	if _, password, _ := f.requests[0].BasicAuth(); password != "hunter1" || f.requests[0].RequestURI != "/hunter2?key=hunter3" {
		t.Errorf("the receiver got %q at %s", password, f.requests[0].RequestURI)
	}
	f.mu.Unlock()

	_, err = f.Update(ctx, f.owner, ours, "out", Change{To: new(f.receiver.URL + "/mine")})
	f.refused(err, errs.Invalid, "give the password again")
	_, err = f.Update(ctx, f.owner, ours, "out", Change{To: &r.To, Where: new("true")})
	require.OK(t, err)
}

func TestOtherOrganisationsAndReaders(t *testing.T) {
	f := start(t)
	ctx := t.Context()
	f.create("out", f.toReceiver("site/#"))
	stranger := f.key(records.Application{Org: theirs, Role: rbac.Owner})
	_, err := f.Get(ctx, stranger, ours, "out")
	f.refused(err, errs.NotFound, "organisation")
	_, err = f.Retry(ctx, stranger, theirs, "out", "")
	f.refused(err, errs.NotFound, "route")
	auditor := f.key(records.Application{Org: ours, Role: "auditor"})
	_, err = f.Get(ctx, auditor, ours, "out")
	require.OK(t, err)
	_, _, err = f.Failed(ctx, auditor, ours, "out", 0, 10)
	f.refused(err, errs.Denied, "event:receive")
	f.refused(f.Delete(ctx, auditor, ours, "out"), errs.Denied, "bridge:write")
	reader := f.key(records.Application{Org: ours, Role: rbac.Owner, Permissions: rbac.All.Without(rbac.CommandPublish).Names()})
	_, err = f.Create(ctx, reader, ours, "copy", Spec{From: "a", To: "topic:b"})
	f.refused(err, errs.Denied, "published")
}

func TestLimitedToAGroup(t *testing.T) {
	f := start(t)
	ctx := t.Context()
	_, err := f.registry.Devices.CreateGroup(ctx, root, records.Group{Org: ours, ID: "hall"})
	require.OK(t, err)
	for _, id := range []string{"m1", "m2"} {
		_, _, err := f.registry.Devices.CreateDevice(ctx, root, records.Device{Org: ours, Type: "meter", ID: id})
		require.OK(t, err)
	}
	m1 := []records.DeviceName{{Type: "meter", ID: "m1"}}
	require.OK(t, f.registry.Devices.ChangeGroupDevices(ctx, root, ours, "hall", m1, nil))
	f.create("all", Spec{From: "other", To: "topic:elsewhere"})
	f.owner = f.key(records.Application{Org: ours, Role: rbac.Owner, Limited: true, Groups: []string{"hall"}})
	f.create("mine", f.toReceiver("#"))
	if all, err := f.List(ctx, f.owner, ours); err != nil || len(all) != 1 {
		t.Errorf("it sees %+v, %v", all, err)
	}
	f.refused(f.Delete(ctx, f.owner, ours, "all"), errs.NotFound, "route")

	f.publish(meter1, "1", `"poison"`)
	f.publish("site/yard/m2/data", "2")
	f.publish("no/device", "3")
	f.await("mine", idle)
	require.OK(t, f.registry.Devices.ChangeGroupDevices(ctx, root, ours, "hall", nil, m1))
	f.publish(meter1, "4")
	f.await("mine", idle)
	f.has("1")
	if own, all := f.failures(f.owner, "mine"), f.failures(root, "mine"); len(own) != 0 || len(all) != 1 {
		t.Errorf("after the device has left the group, it sees %d of %d failed messages", len(own), len(all))
	}
}

// The route stops with its owner's rights, and whoever takes it over gets its backlog.
func TestRevokedOwner(t *testing.T) {
	f := start(t)
	ctx := t.Context()
	f.create("out", f.toReceiver("site/#"))
	_, err := f.registry.Locks.CreateLock(ctx, root, records.Lock{Org: ours, Kind: records.LockAddress, Target: "192.0.2.0/24", Reason: "a scanner"})
	require.OK(t, err)
	f.publish(meter1, "1")
	f.await("out", idle) // a route has no address that could be locked
	require.OK(t, f.registry.Applications.DeleteApplication(ctx, root, ours, f.owner.Principal.ID))
	f.publish(meter1, "2")
	f.await("out", in(delivery.Denied))
	f.await("out", func(s delivery.Status) bool { return !s.ErrorTime.IsZero() }) // its worker has noticed too
	f.alerted("route.denied")
	f.has("1")
	heir := f.key(records.Application{Org: ours, Role: rbac.Owner})
	heir.Address = "127.0.0.1"
	_, err = f.Update(ctx, heir, ours, "out", Change{})
	require.OK(t, err)
	f.await("out", idle)
	f.has("1", "2")
}
