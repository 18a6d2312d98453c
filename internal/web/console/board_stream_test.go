package console_test

import (
	"bufio"
	"context"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
	"github.com/keepmq/keepmq/internal/web/console"
)

// withTable shares a dashboard that lists sensor-1 and outside, and returns its ID.
func withTable(t *testing.T) (*fixture, string) {
	f := startWith(t, console.StreamTimes{CheckEvery: time.Millisecond})
	f.signIn(t)
	f.sensors(t, "outside")
	d := dashboard.Definition{Name: "Hall", Panels: []dashboard.Panel{
		{Kind: dashboard.KindTable, Sources: []dashboard.PanelSource{{Type: "sensor"}}},
		{Kind: dashboard.KindText, Text: "one\n\nevent: bye\ndata: two"},
	}}
	stored, err := f.services.Dashboards.Create(t.Context(), f.admin, f.first.Org.ID, d, dashboard.Sharing{Audience: dashboard.Org})
	require.OK(t, err)
	return f, stored.ID
}

// followBoard opens a stream. The function that it returns waits for the next event with a name.
func (f *fixture) followBoard(t *testing.T, path string) func(name string) answer {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second) // less than an idle feed waits
	t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, f.url+path+"&live", nil)
	require.OK(t, err)
	response, err := f.client.Do(r) //nolint:bodyclose // closed with the test
	require.OK(t, err)
	t.Cleanup(func() { _ = response.Body.Close() })
	lines := bufio.NewScanner(response.Body)
	return func(name string) answer {
		t.Helper()
		var event []string
		for lines.Scan() {
			if lines.Text() == "" && event != nil {
				return answer{body: strings.Join(event, "\n")}
			}
			if event != nil || lines.Text() == "event: "+name {
				event = append(event, lines.Text())
			}
		}
		t.Fatalf("no event %s: %s, %v", name, response.Status, lines.Err())
		return answer{}
	}
}

func TestBoardIsSharedOnlyWithEqualRights(t *testing.T) {
	t.Parallel()
	f, id := withTable(t)
	ctx, org := t.Context(), f.first.Org.ID
	path := "/dashboards/panels?org=" + string(org) + "&id=" + id
	owner := f.followBoard(t, path)
	first := owner("board").says(t, "outside").says(t, "data: event: bye")
	f.followBoard(t, path)("board").says(t, first.body) // with the same time of reading

	jar, err := cookiejar.New(nil)
	require.OK(t, err)
	ownersJar := f.client.Jar
	_, err = f.registry.Devices.CreateGroup(ctx, f.admin, records.Group{Org: org, ID: "hall"})
	require.OK(t, err)
	inside := []records.DeviceName{{Type: "sensor", ID: "sensor-1"}}
	require.OK(t, f.registry.Devices.ChangeGroupDevices(ctx, f.admin, org, "hall", inside, nil))
	invitation := people.Invitation{Org: org, Email: "ann@example.com", Role: "viewer", Limited: true, Groups: []string{"hall"}}
	_, code, err := f.registry.People.Invite(ctx, f.admin, invitation, 0)
	require.OK(t, err)
	f.client.Jar = jar
	f.post(t, "/join/"+code.Reveal(), url.Values{"new": {"yes"}, "name": {"Ann"}}).is(t, http.StatusSeeOther)
	ann := f.followBoard(t, path)
	ann("board").says(t, "sensor-1").omits(t, "outside").omits(t, "data-version")

	require.OK(t, f.registry.Devices.ChangeGroupDevices(ctx, f.admin, org, "hall", nil, inside))
	ann("board").omits(t, "sensor-1")
	require.OK(t, f.services.Dashboards.Delete(ctx, f.admin, org, id))
	ann("bye").says(t, "not found")

	f.client.Jar = ownersJar
	owner = f.followBoard(t, "/dashboards/panels?type=sensor&org="+string(org))
	owner("board")
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	owner("bye")
	f.do(t, "GET", path+"&live").is(t, http.StatusUnauthorized)
}

func TestBoardIsClearedWhenRightsChange(t *testing.T) {
	t.Parallel()
	f, id := withTable(t)
	f.becomes(t, f.first.Org.ID, "manager")
	next := f.followBoard(t, "/dashboards/panels?org="+string(f.first.Org.ID)+"&id="+id)
	next("board").says(t, "data-version")
	all, _, err := f.registry.Members.Members(t.Context(), f.admin, f.first.Org.ID, iam.Page{})
	require.OK(t, err)
	ann := all[slices.IndexFunc(all, func(m records.Member) bool { return m.Role == "manager" })]
	_, err = f.registry.Members.SetMember(t.Context(), f.admin, f.first.Org.ID, ann.Person, members.MemberChange{Role: new("viewer")})
	require.OK(t, err)
	next("clear")
	next("board").omits(t, "data-version")
	soon := members.MemberChange{Expires: new(time.Now().Add(4 * time.Second))} // after the read that this change causes
	_, err = f.registry.Members.SetMember(t.Context(), f.admin, f.first.Org.ID, ann.Person, soon)
	require.OK(t, err)
	next("bye")
}

func TestEmbeddedLink(t *testing.T) {
	t.Parallel()
	f, id := withTable(t)
	org := f.first.Org.ID
	create := func(sites string) answer {
		return f.post(t, "/dashboards/settings", url.Values{"org": {string(org)}, "id": {id}, "do": {"link"}, "days": {"1"}, "embed": {sites}})
	}
	create("http://portal.example").is(t, 422).says(t, "https://HOST").says(t, `value="http://portal.example"`)
	embedded := create("https://portal.example/").says(t, "embedded in https://portal.example").matches(`(/shared/\w+/\w+)`)[0]
	plain := create("").matches(`(/shared/\w+/\w+)`)[0]
	for path, want := range map[string]string{
		embedded: "https://portal.example", embedded + "?part=panels": "'none'", embedded + "x": "'none'",
		plain: "'none'", "/dashboards/one?id=" + id: "'none'",
	} {
		h := f.do(t, "GET", path).header
		if !strings.Contains(h.Get("Content-Security-Policy"), "frame-ancestors "+want+";") || (h.Get("X-Frame-Options") == "") != (path == embedded) {
			t.Errorf("%s: %v", path, h)
		}
	}
	f.do(t, "GET", "/audit?org="+string(org)).says(t, "https://portal.example")

	next := f.followBoard(t, embedded+"?part=panels")
	next("board").omits(t, "/devices/one")
	f.followBoard(t, plain+"?part=panels")("board").omits(t, embedded)
	links, err := f.services.Dashboards.Links(t.Context(), f.admin, org, id)
	require.OK(t, err)
	require.OK(t, f.services.Dashboards.WithdrawLink(t.Context(), f.admin, org, links[0].ID))
	next("bye").says(t, "revoked")
}
