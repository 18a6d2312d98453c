package formats

import (
	"fmt"
	"net/http"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// The last release with format 8 wrote this folder, and a backup of it. Its administrator has two
// dashboards of plots. The fridge cold-2 has a serial number and a place.
func TestFormat8(t *testing.T) {
	t.Parallel()
	d := unpack(t, "format8")
	d.Org = "b6fzei"
	hasOldDashboards(d)
	restore(d)
	hasOldDashboards(d)
}

func hasOldDashboards(d *fixture.Installation) {
	d.Start()
	defer d.Server.Kill()
	transport := &http.Transport{TLSClientConfig: d.TLS.Clone()}
	defer transport.CloseIdleConnections()
	ctx := d.T.Context()
	api := keepmq.Client{Server: fmt.Sprint("https://localhost:", d.Server.HTTPSPort), HTTP: &http.Client{Transport: transport}}
	session, err := api.LogIn(ctx, keepmq.LogIn{Email: "ann@example.com", Password: "three cold rooms in Bremen"})
	require.OK(d.T, err)
	api.Token = session.Token

	found, err := api.ListDevices(ctx, d.Org, keepmq.ListDevicesQuery{Search: "bremen 55013"})
	if err != nil || len(found.Items) != 1 {
		d.T.Errorf("the search finds %+v: %v", found, err)
	}
	all, err := api.ListDashboards(ctx, d.Org)
	require.OK(d.T, err)
	var got []string
	for _, old := range all.Items {
		saved, err := api.PutDashboard(ctx, d.Org, old.ID, old.Definition)
		require.OK(d.T, err)
		got = append(got, saved.Definition.Name, saved.Sharing.Audience)
		for _, panel := range saved.Definition.Panels {
			got = append(got, panel.Sources[0].Device+"/"+panel.Sources[0].Channel)
		}
		got = append(got, saved.Warnings...)
	}
	const want = "[Doors private fridge:cold-2/door Kühlung private fridge:cold-2/celsius fridge:cold-10/celsius]"
	if fmt.Sprint(got) != want {
		d.T.Errorf("the dashboards are %v, want %s", got, want)
	}
}
