package loginservice_test

import (
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/loginservice"
	"github.com/keepmq/keepmq/internal/iam/loginservice/logintest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt/jwttest"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

func TestAdoption(t *testing.T) {
	f := newFleet(t)
	f.logsIn("late")
	f.logsIn("any")
	f.change(loginservice.Change{Adopt: new(true)})
	f.service.Answer(withACL)
	var twins sync.WaitGroup
	for range 8 {
		twins.Go(func() {
			if err := f.verify(as("any")); err != nil {
				t.Error(err)
			}
		})
	}
	twins.Wait()
	f.called(3)
	if s := f.status(); s.Adopted != 1 || s.Dependent != 1 {
		t.Errorf("%d are adopted, and %d dependent", s.Adopted, s.Dependent)
	}
	f.mentions(iamtest.Second(f.lock("external:fleet:any")), "lock user:any")
	f.mentions(f.Records(t), "login-service.adoption user.adopt")
	f.keepsSecret("any-secret")

	f.NewType(t, plant, "pump", records.ClassDevice)
	behind := records.Device{Type: "pump", ID: "behind", Maker: records.External(plant, "fleet", "any")}
	require.OK(t, f.Devices.RegisterDiscovered(t.Context(), plant, []records.Device{behind}))
	require.OK(t, f.Logins.Delete(t.Context(), f.Admin, plant, "fleet"))
	f.publishes(f.SignsIn(t, as("any"), "user:plant1:any"), "site/any/x own/any !site/any/keys !other")
	f.SignsIn(t, iamtest.NameLogin("any", "wrong"), "")
	f.SignsIn(t, as("late"), "")
	behind, err := f.Devices.Device(t.Context(), f.Admin, plant, "pump", "behind")
	require.OK(t, err)
	f.mentions(behind.Maker, "user:plant1:any")
}

func TestAdoptionNeverWidens(t *testing.T) {
	f := newFleet(t)
	f.change(loginservice.Change{Adopt: new(true)})
	f.setRules("")
	f.publishes(f.SignsIn(t, as("bare"), "user:plant1:bare"), "!anything")
	for i, c := range []struct{ answer, password, note string }{
		{`{"result": "allow", "expire_at": 8000000000}`, "p", "expire_at"},
		{`{"result": "allow", "acl": [{"permission": "allow", "action": "all", "topic": "a", "qos": 0}]}`, "p", "depend on qos"},
		{withACL, "p", "${clientid}"},
		{logintest.Allow, "", "empty"}, // the service is asked about it all the same (emqx 8656)
		{logintest.Allow, jwttest.New(t).Token("x", nil), "JWT"},
	} {
		f.service.Handle(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, c.answer) })
		user := strconv.Itoa(i)
		f.SignsIn(t, iamtest.NameLogin(user, c.password), "external:plant1:fleet:"+user)
		dependent, _, err := f.Logins.Clients(t.Context(), f.Admin, plant, "fleet", iam.Page{})
		require.OK(t, err)
		f.mentions(dependent[i].Note, c.note)
	}
	f.SignsIn(t, iamtest.NameLogin("weak", "ö \x01"), "user:plant1:weak")
}

func TestAdoptionOnAFailingDisk(t *testing.T) {
	f := newFleet(t)
	f.change(loginservice.Change{Adopt: new(true)})
	f.DB.FailCommits(errors.New("the disk is full"))
	f.logsIn("a")
	ctx, warnings := warning.Collect(t.Context())
	require.OK(t, iamtest.Second(f.Logins.List(ctx, f.Admin, plant)))
	f.mentions(warnings.Texts(), "could not be stored")
	f.DB.FailCommits(nil)
	if s := f.status(); s.Adopted != 0 || s.Noted != 1 {
		t.Errorf("%d are adopted, and %d have a note", s.Adopted, s.Noted)
	}
	f.SignsIn(t, as("a"), "user:plant1:a")
}

func TestDeletedUserIsNotAdoptedFromMemory(t *testing.T) {
	f := newFleet(t)
	f.change(loginservice.Change{Adopt: new(true)})
	f.SignsIn(t, as("a"), "user:plant1:a")
	f.service.Answer(`{"result": "deny"}`)
	require.OK(t, f.Users.DeleteUser(t.Context(), f.Admin, plant, "a"))
	f.SignsIn(t, as("a"), "")
}

func TestSharedNameIsNotAdopted(t *testing.T) {
	f := newFleet(t)
	login := func(user, password, client, topic, want string) {
		t.Helper()
		answer := `{"result": "allow", "acl": [{"permission": "allow", "action": "all", "topic": "` + topic + `"}]}`
		f.service.Handle(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, answer) })
		c := iamtest.NameLogin(user, password)
		c.ClientID = client
		f.SignsIn(t, c, want+user)
	}
	const dependent, adopted = "external:plant1:fleet:", "user:plant1:"
	for _, stored := range []bool{false, true} {
		n := strconv.FormatBool(stored)
		for i, id := range []string{"1", "2"} {
			login("phones-"+n, "hush-"+id, id, "a", dependent)
			login("pumps-"+n, "p", id, "pump/"+id, dependent)
			login("twins-"+n, "p", id, "a", dependent)
			login("promoted-"+n, "p", "1", "level/"+id, dependent)
			if stored && i == 0 {
				f.status()
				f.Clock.Move(time.Minute) // which ends the remembered answers
			}
		}
	}
	if s := f.status(); s.Noted != 4 {
		t.Errorf("%d names have a note before the adoption", s.Noted)
	}
	f.change(loginservice.Change{Adopt: new(true)})
	for _, n := range []string{"false", "true"} {
		for _, id := range []string{"2", "2", "1"} {
			login("phones-"+n, "hush-"+id, id, "a", dependent)
			login("pumps-"+n, "p", id, "pump/"+id, dependent)
		}
		login("twins-"+n, "p", "3", "a", adopted)
		login("promoted-"+n, "p", "1", "level/3", adopted)
	}
	left, _, err := f.Logins.Clients(t.Context(), f.Admin, plant, "fleet", iam.Page{})
	require.OK(t, err)
	if len(left) != 4 {
		t.Fatalf("the dependent clients are %v", left)
	}
	f.mentions(left[0].Note, "several passwords")
	f.mentions(left[3].Note, "different rights")
	f.keepsSecret("hush-")
	login("pumps-true", "p", "3", "pump/1", adopted) // the service now gives its clients the same
}

// EMQX's stock acl.conf denies the filter # itself, and no narrower one.
func TestDenyingOneFilter(t *testing.T) {
	f := newFleet(t)
	f.service.Answer(`{"result": "allow", "acl": [{"permission": "deny", "action": "subscribe", "topics": ["$SYS/#", "eq #", "eq a/+"]},
		{"permission": "allow", "action": "all", "topic": "#"}]}`)
	before := f.logsIn("a")
	f.change(loginservice.Change{Adopt: new(true)})
	for _, g := range []*auth.Grant{before, f.SignsIn(t, as("a"), "user:plant1:a")} {
		for text, want := range map[string]bool{"#": false, "a/+": false, "a/#": true, "a/b": true, "+/b": true} {
			filter, err := topic.ParseFilter(text)
			require.OK(t, err)
			if err := g.AllowFilter(filter); (err == nil) != want {
				t.Errorf("%v subscribes to %s: %v", g.Principal(), text, err)
			}
		}
		if !iamtest.Allows(t, g, auth.Receive, "a/b") {
			t.Errorf("%v receives nothing", g.Principal())
		}
	}
}

func TestClientsOfANameComeAtOnce(t *testing.T) {
	f := newFleet(t)
	f.change(loginservice.Change{Adopt: new(true)})
	passwords := []string{"p1", "p2", "p3"}
	var arrived, phones sync.WaitGroup
	arrived.Add(len(passwords))
	f.service.Handle(func(w http.ResponseWriter, _ *http.Request) {
		arrived.Done()
		arrived.Wait()
		_, _ = io.WriteString(w, logintest.Allow)
	})
	for _, password := range passwords {
		phones.Go(func() {
			if err := f.verify(iamtest.NameLogin("family", password)); err != nil {
				t.Error(err)
			}
		})
	}
	phones.Wait()
	f.service.Handle(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, logintest.Allow) })
	f.SignsIn(t, iamtest.NameLogin("family", "p1"), "external:plant1:fleet:family")
	if s := f.status(); s.Adopted != 0 || s.Noted != 1 {
		t.Errorf("%+v", s)
	}
}
