package console_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// joinAs signs in a new member of the whole organisation, who does not administer the server.
func (f *fixture) joinAs(t *testing.T, role string) {
	t.Helper()
	invitation := people.Invitation{Org: f.first.Org.ID, Email: strings.ToLower(role) + "@example.com", Role: role}
	_, code, err := f.registry.People.Invite(t.Context(), f.admin, invitation, 0)
	require.OK(t, err)
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	f.post(t, "/join/"+code.Reveal(), url.Values{"new": {"yes"}, "name": {"Olga"}}).is(t, http.StatusSeeOther)
}

func TestChecklistHasWhatEachCanDo(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.do(t, "GET", "/").says(t, "0 of 4 done").says(t, "Set up backups").says(t, "Set up e-mail")
	f.joinAs(t, "owner")
	org := string(f.first.Org.ID)
	f.do(t, "GET", "/").says(t, "0 of 2 done").omits(t, "Set up backups")
	_, _, err := f.registry.Devices.CreateDevice(t.Context(), f.admin, records.Device{Org: f.first.Org.ID, Type: "sensor", ID: "cellar"})
	require.OK(t, err)
	f.post(t, "/alarms", url.Values{"org": {org}, "name": {"Warm"}, "channel": {"celsius"}, "above": {"8"}}).is(t, http.StatusSeeOther)
	f.do(t, "GET", "/").says(t, "1 of 2 done") // the alarm reaches nobody
	f.post(t, "/contacts/new", url.Values{"org": {org}, "name": {"pager"}, "format": {"standard"}, "url": {"https://127.0.0.1:1/"}, "severity": {"low"}}).
		is(t, http.StatusOK)
	f.do(t, "GET", "/").omits(t, "First steps")
	f.joinAs(t, "viewer")
	f.do(t, "GET", "/").is(t, http.StatusOK).omits(t, "First steps")
}

func TestBackupKeyIsStoredOnlyOnceItIsSaved(t *testing.T) {
	f := start(t)
	f.signIn(t)
	page := f.post(t, "/backups/new", url.Values{"do": {"make-key"}}).is(t, http.StatusOK).says(t, `download="key.txt"`)
	private := regexp.MustCompile(`AGE-SECRET-KEY-\w+`).FindString(page.body)
	pair, err := age.ParseX25519Identity(private)
	require.OK(t, err)
	page.says(t, `name="recipient" value="`+pair.Recipient().String())
	f.do(t, "GET", "/backups/new").says(t, "Step 1 of 2")

	form := url.Values{"do": {"key"}, "recipient": {pair.Recipient().String()}}
	f.post(t, "/backups/new", form).is(t, http.StatusUnprocessableEntity).says(t, "saved the private key")
	f.post(t, "/backups/new", url.Values{"do": {"key"}, "recipient": {private}, "saved": {"yes"}}).is(t, http.StatusUnprocessableEntity).omits(t, private)
	form.Set("saved", "yes")
	f.post(t, "/backups/new", form).is(t, http.StatusSeeOther)
	f.do(t, "GET", "/backups/new").says(t, "Step 2 of 2").omits(t, private)
	f.post(t, "/backups/new", form).is(t, http.StatusUnprocessableEntity).says(t, "another key already")
	s3 := url.Values{"address": {"s3://bucket/x"}, "secret_key": {"hunter2"}, "ssh_key": {"hunter3"}}
	f.post(t, "/backups/new", s3).is(t, http.StatusUnprocessableEntity).says(t, "is needed for this place").omits(t, "hunter")
}

func TestOwnerCannotChangeTheServer(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.joinAs(t, "owner")
	for _, path := range []string{"/backups", "/backups/new", "/server/networks", "/server/networks/new"} {
		f.do(t, "GET", path).is(t, http.StatusForbidden)
		for _, do := range []string{"make-key", "now", "forget", "place"} {
			f.post(t, path, url.Values{"do": {do}, "network": {"10.0.0.1"}, "address": {t.TempDir()}}).is(t, http.StatusForbidden)
		}
	}
}

func TestLocalNetworksPage(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.post(t, "/server/networks/new", url.Values{"network": {"127.0.0.1"}}).is(t, http.StatusUnprocessableEntity).says(t, "routes.allow")
	f.post(t, "/server/networks/new", url.Values{"network": {"192.168.1.20"}}).is(t, http.StatusSeeOther)
	f.do(t, "GET", "/server/networks").says(t, "192.168.1.20/32")
	f.post(t, "/server/networks", url.Values{"network": {"192.168.1.20/32"}}).is(t, http.StatusSeeOther)
	f.do(t, "GET", "/server/networks").says(t, "No local networks yet")
	f.do(t, "GET", "/audit").says(t, "localnet.allow").says(t, "localnet.withdraw")
}

var shownMetadata = regexp.MustCompile(`name="before.metadata" value="([^"]*)"`)

// editMetadata opens the form of sensor-1, and returns it with some text replaced.
func (f *fixture) editMetadata(t *testing.T, pairs ...string) url.Values {
	t.Helper()
	org := string(f.first.Org.ID)
	page := f.do(t, "GET", "/devices/edit?type=sensor&id=sensor-1&org="+org).is(t, http.StatusOK)
	shown := html.UnescapeString(shownMetadata.FindStringSubmatch(page.body)[1])
	typed := strings.NewReplacer(pairs...).Replace(shown)
	return url.Values{"org": {org}, "type": {"sensor"}, "id": {"sensor-1"}, "before.metadata": {shown}, "metadata": {typed}}
}

func (f *fixture) patchMetadata(t *testing.T, patch string) string {
	t.Helper()
	d, err := f.registry.Devices.DescribeDevice(t.Context(), f.admin, f.first.Org.ID, "sensor", "sensor-1", records.DetailsChange{MetadataPatch: patch})
	require.OK(t, err)
	return d.Metadata
}

func TestMetadataKeepsOtherKeys(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.patchMetadata(t, `{"customer":"Smith & Sons","floor":2,"imei":9007199254740993,"old":true,"site":{"a":1,"b":1},"zip":"10115"}`)
	f.do(t, "GET", "/devices/one?type=sensor&id=sensor-1").says(t, "Smith &amp; Sons").omits(t, "u0026")
	form := f.editMetadata(t, "old = true", "new = <b>\r", `"a":1`, `"a":5`)
	f.patchMetadata(t, `{"floor":3,"theirs":1,"site":{"b":7}}`)
	f.post(t, "/devices/edit", form).is(t, http.StatusSeeOther)
	const want = `{"customer":"Smith \u0026 Sons","floor":3,"imei":9007199254740993,"new":"\u003cb\u003e","site":{"a":5,"b":7},"theirs":1,"zip":"10115"}`
	if got := f.patchMetadata(t, `{}`); got != want {
		t.Errorf("the metadata is %s", got)
	}
	f.post(t, "/devices/edit", f.editMetadata(t, "floor = 3", "floor")).is(t, http.StatusUnprocessableEntity).says(t, "on line 2")
}

// Somebody who is limited to a group cannot move a device into another through its metadata.
func TestMetadataWithinGroup(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.patchMetadata(t, `{"customer":"a"}`)
	_, err := f.registry.Devices.CreateGroup(t.Context(), f.admin, records.Group{Org: f.first.Org.ID, ID: "b", Where: `metadata.customer = "b"`})
	require.OK(t, err)
	_, _, err = f.registry.People.Invite(t.Context(), f.admin,
		people.Invitation{Org: f.first.Org.ID, Email: "b@example.com", Role: "viewer", Limited: true, Groups: []string{"b"}}, 0)
	require.OK(t, err)
	f.joinHall(t, rbac.Manager)
	f.post(t, "/devices/edit", f.editMetadata(t, "= a", "= b")).is(t, http.StatusUnprocessableEntity)
	f.post(t, "/devices/edit", f.editMetadata(t, "= a", "= a\nfloor = 2")).is(t, http.StatusSeeOther)
}
