package backup

import (
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// A laterChange is made after a backup. The output of show must match want after each kind of restore.
type laterChange struct{ before, after, show, want string }

var laterChanges = []laterChange{
	{"role set shift device:read device:write", "role set shift device:read", "role show shift", `Permissions: +device:read\n$`},
	{"role set night device:read", "role set night device:read device:write", "role show night", `Permissions: +device:read\n$`},
	{"network set deny 192.0.2.0/24", "network set deny 198.51.100.0/24", "network show", `198.51.100.0/24`},
	{"history set --raw-days 30 --yes", "history set --raw-days 400", "history show", `400 days`},
	{"artifact push fw 1 fw.bin; artifact keep fw --versions 5", "artifact keep fw --versions 2 --days 9", "artifact keep", `fw +5 +9`},
	{"device create sensor:out; group create site; group add site sensor:out", "group remove site sensor:out", "group list", `site +0`},
	{"device create sensor:gone; group create hall; group add hall sensor:gone", "device delete sensor:gone --yes", "group list", `hall +1`},
	{"device create sensor:in; group create yard; group add yard sensor:in", "group delete yard --yes", "group list", `yard +1`},
	{"device create sensor:sold; group create old; group add old sensor:sold", "group create new; device handover sensor:sold --to new --yes",
		"group list", `(?s)new +1.*old +0`},
	{`group create east --where metadata.at=1; device create sensor:moved; device set sensor:moved --set at=1`,
		`group create west --where metadata.at=2; device set sensor:moved --set at=2; device handover sensor:moved --from east --to west --yes`,
		"group list", `(?s)east +0.*west +1[^\n]*metadata.at`},
	{"group create up --where metadata.by=1; device create sensor:lent; device set sensor:lent --set by=1 --set room=1",
		"device set sensor:lent --set by=2 --set room=2", "device show sensor:lent", `(?s)by\W+2.*room\W+1`},
	{"group create off --where disabled=true; device create sensor:oops", "device delete sensor:oops --yes", "group list", `off +[1-9]`},
	{"history enable", "history disable", "history show", `History: +disabled`},
	{"device create sensor:id; group create had; group create got; group add had sensor:id",
		"device delete sensor:id --yes; device create sensor:id; device handover sensor:id --to got --yes", "group list", `got +0(?s:.*)had +1`},
	{"device create sensor:lost; group create first; group create next; group add first sensor:lost",
		"device handover sensor:lost --to next --yes; device delete sensor:lost --yes", "group list", `(?s)first +0.*next +1`},
	{"device create sensor:twice", "device delete sensor:twice --yes; device create sensor:twice", "backup deleted", `replaced device +sensor:twice`},
	{"contact create ops --email old@example.com", "contact set ops --email new@example.com", "backup deleted", `replaced contact +ops`},
	{"device create sensor:on; automation create water --at 03:00 --command open --device sensor:on", "automation disable water",
		"automation show water", `(?i)paused|disabled`},
	{"automation create dose --at 03:00 --command dose --device sensor:on", "automation delete dose --yes", "backup deleted", `automation +dose`},
}

func TestRestoreKeepsWithdrawnRightsAndLongerRetention(t *testing.T) {
	t.Parallel()
	for _, kind := range databaseKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			d, _ := kind.start(t)
			usb := t.TempDir()
			d.File("fw.bin", "firmware")
			typeAll := func(lines string) {
				for line := range strings.SplitSeq(lines, ";") {
					if out, err := d.Command(strings.Fields(line)...).CombinedOutput(); err != nil {
						t.Fatalf("%s: %v\n%s", line, err, out)
					}
				}
			}
			check := func(restored *fixture.Installation) {
				for _, c := range laterChanges {
					restored.Typed(c.show, c.want)
				}
				restored.Typed("backup undelete", "Enabled")
				restored.Typed("backup deleted", `replaced device +sensor:twice`)
				restored.Typed("automation show dose", "Next")
				restored.Typed("group list", `off +2 `) // sensor:id and sensor:twice
			}
			for _, c := range laterChanges {
				typeAll(c.before)
			}
			typeAll("backup key; backup create --to " + usb)
			for _, c := range laterChanges {
				typeAll(c.after)
			}
			d.Server.Stop()
			check(d.Restored(usb, nil))

			d.Start()
			d.Typed("restore --yes --from "+usb+" --org "+d.Org, "Restored")
			check(d)
		})
	}
}

func TestRestoreKeepsChangedRoutesStoppedAndDevicesConfined(t *testing.T) {
	t.Parallel()
	d, usb := fixture.NewFleet(t), t.TempDir()
	d.Typed("type create plug --org plain1 --events plugs/{device}/data", "plug")
	d.Typed("route create copy --org plain1 --from site/# --to topic:former", "copy")
	d.Typed("backup key", "Public key")
	d.Typed("backup create --to "+usb, "Last backup")
	d.Typed("type set plug --org plain1 --confine --register 0", "")
	d.Typed("route set copy --org plain1 --to topic:next", "")
	d.Typed("restore --yes --org plain1 --from "+usb, `replaced route +copy`)
	for _, restored := range []*fixture.Installation{d, d.Restored(usb, nil)} {
		var plug keepmq.DeviceType
		restored.API.Call(http.MethodGet, "/orgs/plain1/types/plug", nil, &plug)
		if !plug.Mapping.Confine || plug.Mapping.Register != 0 {
			t.Errorf("the mapping is %+v", plug.Mapping)
		}
		restored.Typed("backup undelete", "")
		restored.Typed("route show copy --org plain1", "paused")
	}
}

func TestRestoreNamesAnOrganisationWithoutOwner(t *testing.T) {
	t.Parallel()
	d, usb := fixture.NewFleet(t), t.TempDir()
	var first struct{ Items []keepmq.Member }
	d.API.Call(http.MethodGet, "/orgs/"+d.Org+"/members", nil, &first)
	d.Typed("backup key", "Public key")
	d.Typed("backup create --to "+usb, "Last backup")
	var invitation struct{ Code string }
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/invitations", map[string]string{"email": "next@example.com", "role": "owner"}, &invitation)
	d.API.Call(http.MethodPost, "/join", map[string]string{"code": invitation.Code, "name": "next"}, new(struct{}))
	removal := map[string]string{"default": "end", "device_tokens": "keep"}
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/members/"+first.Items[0].Person+"/removal", removal, new(struct{}))
	d.Server.Stop()
	d.Keepmq("keepmq org set-owner PERSON --org "+d.Org, "restore", "--from", usb, "--identity", "key.txt", "--data", filepath.Join(t.TempDir(), "data"))
}

// What was decided about a later group or device does not reach the restored one with that name, and what a deletion has ended stays so.
func TestRestoreTellsReusedNamesApart(t *testing.T) {
	t.Parallel()
	d, usb := fixture.NewFleet(t), t.TempDir()
	for _, line := range []string{"device create sensor:old", "device create sensor:next", "device create sensor:twice",
		"group create flat", "group add flat sensor:old", "group create gone", "group add gone sensor:old"} {
		d.Typed(line, "")
	}
	var key keepmq.AppWithToken
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/apps", keepmq.NewApp{Role: "viewer", Limited: true, Groups: []string{"flat"}}, &key)
	link := func(terms keepmq.DashboardLinkTerms, ofType string) string {
		var board, made struct{ ID, URL string }
		shared := keepmq.NewDashboard{Name: terms.Group + terms.Device, Type: ofType, Sharing: keepmq.DashboardSharing{Audience: "org"}}
		d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/dashboards", shared, &board)
		d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/dashboards/"+board.ID+"/links", terms, &made)
		path := require.Value(url.Parse(made.URL)).Path
		d.Get("^200", path)
		return path
	}
	links := []string{link(keepmq.DashboardLinkTerms{Group: "gone"}, "")}
	d.Typed("backup key", "Public key")
	d.Typed("backup create --to "+usb, "Last backup")
	for _, line := range []string{"group delete gone --yes", "group delete flat --yes", "group create flat", "group add flat sensor:next",
		"app set " + key.Key + " --group flat", "device delete sensor:twice --yes", "device create sensor:twice"} {
		d.Typed(line, "")
	}
	links = append(links, link(keepmq.DashboardLinkTerms{Group: "flat"}, ""), link(keepmq.DashboardLinkTerms{Device: "sensor:twice"}, "sensor"))
	check := func(restored *fixture.Installation) {
		restored.Typed("group list", `gone +1`)
		if list := require.Value(restored.ClientOf(key).ListDevices(t.Context(), d.Org, keepmq.ListDevicesQuery{})); len(list.Items) > 0 {
			t.Errorf("the next tenant sees %+v", list.Items)
		}
		for _, path := range links {
			restored.Get("^404", path)
		}
	}
	d.Server.Stop()
	check(d.Restored(usb, nil))
	d.Start()
	d.Typed("restore --yes --from "+usb+" --org "+d.Org, "Restored")
	check(d)
}
