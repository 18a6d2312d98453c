package formats

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// Release e2c7b3ea wrote this folder, and a backup of it. The organisation works1 has two pumps, the group yard,
// a contact, an automation, a formula, the dashboard Pumps, and these people:
//
//	ivy  invited as a manager, with a password and the API key in the files ivy.key and ivy.token
//	sam  invited as a member, and suspended
//	leo  removed; he made the dashboard's link, whose path is in the file link
//	una  invited as a viewer, and has not accepted
//	ann  a manager, with the API key in ann.key and ann.token
//	bob  a member, and suspended
//	cat  a member, and limited to yard
//	dan  made an owner, without an end
//
// The last four signed in through the provider staff (ops=manager, eng=member), with subjects such as id-ann.
// ann and dan are in ops. The memberships of ann, bob and cat end on 2027-02-03.
func TestFormat18(t *testing.T) {
	t.Parallel()
	d := unpack(t, "format18")
	d.Org = "works1"
	keepsPeople(d)
	restore(d)
	keepsPeople(d)
}

func keepsPeople(d *fixture.Installation) {
	d.Start()
	defer d.Server.Kill()
	address := fmt.Sprint("https://localhost:", d.Server.HTTPSPort)
	says := func(input, line, want string) string {
		got := asSaved(d, input, strings.Fields(line)...)
		if !regexp.MustCompile(want).MatchString(got) {
			d.T.Errorf("keepmq %s: no %q in:\n%s", line, want, got)
		}
		return got
	}
	says("amber-heron-counts-77\n", "login --email ivy@example.com --server "+address, `Signed in .* as ivy`)
	says("three cold rooms in Bremen\n", "login --email admin@example.com --server "+address, `Signed in`)
	says("", "history list pump:near", `total +3.5`)
	says("", "type channel pump", `formula p1 \+ p2`)
	says("", "contact list", `night-shift .*named`)
	says("", "automation list", `lights-on .*send switch to group yard +paused`)
	says("", "dashboard export Pumps", `"channel": "p1"`)
	says("", "sign-in-provider list", `staff .*ops=manager, eng=member`)
	d.Get(`^404`, d.Read("link"))

	members := keepsMembers(d)
	says("", "member show "+members["cat"].Person, `of groups yard`)
	says(d.Read("ivy.token")+"\n", "device list --token-stdin --key "+d.Read("ivy.key"), `near`)
	if time.Until(members["ann"].Expires) > time.Hour {
		says(d.Read("ann.token")+"\n", "device list --token-stdin --key "+d.Read("ann.key"), `near`)
	}
	says("", "app list", d.Read("ann.key"))

	// Their groups were not stored then, but a last entry can take nobody's role.
	says("", "sign-in-provider set staff --role ops=manager --role eng=member --role interns=viewer --dry-run", `Nobody would lose access`)
	says("", "sign-in-provider delete staff --dry-run", `bob is removed, and stays out until readmitted, as they are suspended`)
	says("", "member show ivy@example.com", `Name: +ivy`)
	says("", "member reset "+members["dan"].Person, `at the provider`)
	issued := says("", "member reset "+members["ivy"].Person, `/reset/`)
	link := regexp.MustCompile(`https://\S+`).FindString(issued)
	says(link+"\nseven lamps under water\n", "me reset", `The password is set`)
	says("seven lamps under water\n", "login --email ivy@example.com --server "+address, `Signed in .* as ivy`)
}

// keepsMembers checks the members of format 18, and returns them by name.
func keepsMembers(d *fixture.Installation) map[string]client.Member {
	var list struct{ Items []client.Member }
	require.OK(d.T, json.Unmarshal([]byte(asSaved(d, "", "member", "list", "--json")), &list))
	members := map[string]client.Member{}
	var got []string
	for _, m := range list.Items {
		members[m.Name] = m
		got = append(got, fmt.Sprint(m.Name, " ", m.Role, " suspended=", m.Disabled, " limited=", m.Limited, " ends=", !m.Expires.IsZero()))
	}
	const want = `Administrator owner suspended=false limited=false ends=false
ivy manager suspended=false limited=false ends=false
sam member suspended=true limited=false ends=false
ann manager suspended=false limited=false ends=true
bob member suspended=true limited=false ends=true
cat member suspended=false limited=true ends=true
dan owner suspended=false limited=false ends=false`
	if all := strings.Join(got, "\n"); all != want {
		d.T.Errorf("the members are:\n%s\nwant:\n%s", all, want)
	}
	return members
}
