package arch

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

const modulePath = "github.com/keepmq/keepmq/"

// areas are the folders of internal/. Each may import only itself and those after it.
var areas = []string{
	"cli", "server", "web", "services", "operations",
	"integration", "edge", "automation", "incident", "ota", "telemetry", "device", "notify",
	"iam", "pki", "broker", "cluster", "storage", "mqtt", "base",
}

// frontEnds take requests from outside. They share services, and never call each other.
var frontEnds = []string{
	"internal/web/api", "internal/web/console", "internal/integration/compat/watson",
	"internal/integration/compat/cloudmqtt", "internal/ota/deviceapi", "internal/broker",
}

// agentMayLink is all that the small program keepmq-edge may hold, with the packages below each.
var agentMayLink = []string{
	"cmd/keepmq-edge", "internal/edge", "internal/mqtt", "internal/base",
	"internal/telemetry/reading", "internal/telemetry/rhythm", "internal/ota/artifact/pull", "internal/ota/artifact/tuf",
}

// withoutLibraries are the packages below internal/ that import no other module. They decide
// who may do what, read what strangers send, or define what others implement.
var withoutLibraries = strings.Fields(`
	base/arch base/csvcell base/errs base/nettest base/pinnedtls base/regexcost base/safehttp base/safetext base/secret
	base/durable base/sleep broker/admission broker/wsframe
	cluster/health cluster/httpproxy cluster/remoteengine cluster/sharded
	device/jsonata device/lastevent device/presence edge/agent iam/profile iam/rbac integration/bridge
	integration/compat/cloudmqtt integration/compat/watson integration/connevents integration/forwarding
	integration/home integration/mosquitto integration/quickstart mqtt mqtt/auth mqtt/auth/authtest mqtt/client
	mqtt/quota mqtt/quota/fairqueue mqtt/refusal mqtt/topic notify/webhook pki/ca pki/ca/catest pki/ca/ocsp
	pki/ca/token/tokentest pki/caremote operations/packettrace operations/queueadmin operations/usage storage/corruption
	storage/engine storage/engine/consumer storage/engine/enginetest storage/store storage/store/migrations storage/store/storetest
`)

// A goPackage is a package of this module. Paths within the module lack modulePath.
type goPackage struct {
	path      string
	imports   []string // from this module
	libraries []string // its imports from other modules
}

var listPackages = sync.OnceValues(func() ([]goPackage, error) {
	out, err := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Imports " "}}`, modulePath+"...").Output()
	var all []goPackage
	for line := range strings.Lines(string(out)) {
		fields := strings.Fields(line)
		p := goPackage{path: strings.TrimPrefix(fields[0], modulePath)}
		for _, path := range fields[1:] {
			host, _, _ := strings.Cut(path, "/")
			if local, ok := strings.CutPrefix(path, modulePath); ok {
				p.imports = append(p.imports, local)
			} else if strings.Contains(host, ".") {
				p.libraries = append(p.libraries, path)
			}
		}
		all = append(all, p)
	}
	return all, err
})

// packages returns the packages of this module by their paths.
func packages(t *testing.T) map[string]goPackage {
	t.Helper()
	all, err := listPackages()
	require.OK(t, err)
	byPath := map[string]goPackage{}
	for _, p := range all {
		byPath[p.path] = p
	}
	return byPath
}

// below reports whether path is one of the folders, or in one.
func below(path string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(path+"/", folder+"/") })
}

// rank returns the index of a package's area, or -1 outside internal/.
func rank(path string) int {
	return slices.IndexFunc(areas, func(area string) bool { return below(path, "internal/"+area) })
}

func TestAreas(t *testing.T) {
	entries, err := os.ReadDir("../..")
	require.OK(t, err)
	for _, entry := range entries {
		if !slices.Contains(areas, entry.Name()) {
			t.Errorf("internal/%s is in no area; move it into one of %v", entry.Name(), areas)
		}
	}
	for _, area := range areas {
		if _, err := os.Stat("../../" + area + "/doc.go"); err != nil {
			t.Errorf("the area %s needs a doc.go that says what belongs there: %v", area, err)
		}
	}
}

func TestImportsGoOneWay(t *testing.T) {
	for _, p := range packages(t) {
		for _, path := range p.imports {
			if rank(path) < rank(p.path) && path != "client" && path != "docs" {
				t.Errorf("%s must not import %s: an area imports only those after it in %v", p.path, path, areas)
			}
			if slices.Contains(frontEnds, p.path) && slices.Contains(frontEnds, path) {
				t.Errorf("%s must not import %s: move what both need into a service", p.path, path)
			}
		}
	}
}

func TestAgentHasNoServer(t *testing.T) {
	all := packages(t)
	seen := map[string]bool{}
	for queue := []string{"cmd/keepmq-edge"}; len(queue) > 0; queue = queue[1:] {
		for _, path := range all[queue[0]].imports {
			if !below(path, agentMayLink...) || path == "internal/mqtt/decoder" {
				t.Errorf("keepmq-edge must not link %s, which %s imports", path, queue[0])
			} else if !seen[path] {
				seen[path] = true
				queue = append(queue, path)
			}
		}
	}
	if !seen["internal/edge/agent"] {
		t.Error("keepmq-edge does not link the agent: this test looks at the wrong program")
	}
}

func TestLibraries(t *testing.T) {
	all := packages(t)
	for _, name := range withoutLibraries {
		p, ok := all["internal/"+name]
		if !ok {
			t.Errorf("there is no package internal/%s", name)
		}
		if len(p.libraries) > 0 {
			t.Errorf("%s must not import other modules: %v", p.path, p.libraries)
		}
	}
	if client := all["client"]; len(client.imports)+len(client.libraries) > 0 {
		t.Errorf("the public client must need only the standard library, and imports %v %v", client.imports, client.libraries)
	}
}

// The tests in test/ use the program from outside, so they get no services.
func TestProgramTestsStayOutside(t *testing.T) {
	allowed := []string{"test", "client", "internal/mqtt", "internal/base", "internal/cluster/health", "internal/cluster/sharded"}
	allowed = append(allowed, "internal/storage/store/postgres/pgtest") // it only starts PostgreSQL
	for _, p := range packages(t) {
		for _, path := range p.imports {
			if below(p.path, "test") && !below(path, allowed...) {
				t.Errorf("%s must not import %s", p.path, path)
			}
		}
	}
}
