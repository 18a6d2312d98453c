package browser

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/routedb"
	"github.com/keepmq/keepmq/test/framework/server"
)

func TestConnectingWithTheUsualMistakes(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	compare(t, run(t, s, "connect.mjs", map[string]any{"otherCA": routedb.Keys().Certificate}), map[string]string{
		"its first tab": `"Could not publish to home/cellar/temp"`,
		"filtered":      `1`,
		"complaints":    `[]`,
	})
	var strangers struct {
		Items []struct{ Client, Reason string }
	}
	s.SignIn().Call("GET", "/server/refusals", nil, &strangers)
	if len(strangers.Items) != 4 {
		t.Errorf("the clients of no organisation are %v", strangers.Items)
	}
}

func TestCustomerGetsHerOwnView(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	a, org := s.SignIn(), "/orgs/"+s.Org
	for _, id := range []string{"cold-1", "cold-2", "cold-3"} {
		a.Call("POST", org+"/devices", map[string]string{"type": "sensor", "id": id}, nil)
	}
	logo := []byte(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 2 2"><circle cx="1" cy="1" r="1"/></svg>`)
	a.Call("PATCH", org+"/brand", map[string]any{"logo": logo}, nil)
	a.Call("POST", org+"/dashboards", map[string]any{"name": "Cold chain", "sharing": map[string]string{"audience": "org"}}, nil)
	compare(t, run(t, s, "customer.mjs", map[string]any{"org": s.Org}), map[string]string{
		"proposed":             `"cafe-muller"`,
		"wrong":                `["café","type ="]`,
		"a stranger's sign-in": `["KeepMQ",false]`,
		"invitation":           `["My organisation",true]`,
		"lands on":             `"/dashboards/one"`,
		"her devices":          `["cold-1","cold-2"]`,
		"her menu":             `["Dashboards","Devices","Alarms","Notifications"]`,
		"her sign-in":          `["My organisation",true]`,
		"complaints":           `[]`,
	})
}

func TestRouteToPostgreSQL(t *testing.T) {
	t.Parallel()
	db, config := routedb.Start(t), filepath.Join(t.TempDir(), "keepmq.yaml")
	require.OK(t, os.WriteFile(config, []byte(routedb.Allow), 0o600))
	s := server.Start(t, filepath.Join(t.TempDir(), "data"), "--config", config)
	a, devices := s.SignIn(), make([]map[string]any, 2)
	for i, id := range []string{"cold-2", "cold-1"} {
		a.Call("POST", "/orgs/"+s.Org+"/devices", map[string]string{"type": "sensor", "id": id}, &devices[i])
	}
	params := map[string]any{"url": db.URL(), "user": routedb.User, "password": routedb.Password, "ca": db.CA, "org": s.Org, "devices": devices}
	compare(t, run(t, s, "route.mjs", params), map[string]string{
		"fields":     `["name","source","to","username","password","table"]`,
		"complaints": `[]`,
	})
	if got := db.Column("payload", "events"); !slices.Equal(got, []string{"2"}) {
		t.Errorf("the table has %q", got)
	}
}
