package arch

import (
	"os/exec"
	"strings"
	"testing"
)

const modulePath = "github.com/keepmq/keepmq/"

// allowed lists, for each package, the packages of this module it may import.
// A package that is not listed fails the test. "std" means it also may not
// import any other module. Two domain packages that meet are listed here one by one.
var allowed = map[string]string{
	// tools
	"internal/errs":      "std",
	"internal/sleep":     "std",
	"internal/clip":      "std",
	"internal/csvcell":   "std",
	"internal/regexcost": "std",
	"internal/turns":     "std auth errs",
	"internal/terminal":  "clip",
	"internal/secret":    "std",
	"internal/config":    "quota userfile",
	"internal/door":      "std",
	"internal/arch":      "std",
	"internal/nettest":   "std",
	"internal/fetch":     "std errs",
	"internal/tcpack":    "",
	"internal/tlstrim":   "",
	"internal/poll":      "",
	"internal/userfile":  "",
	"internal/country":   "",
	"internal/password":  "errs secret",
	"internal/damage":    "std",
	"internal/reserve":   "",
	"internal/keytls":    "std",
	"internal/pebblefs":  "",
	"internal/salvage":   "damage",
	// vocabulary
	"internal/topic":         "std errs",
	"internal/mqtt":          "std",
	"internal/quota":         "std errs",
	"internal/refusal":       "std clip",
	"internal/auth":          "std errs quota secret topic",
	"internal/auth/authtest": "std auth errs quota secret",
	"internal/auth/sasl":     "",
	"internal/auth/jwt":      "errs",
	"internal/permission":    "std clip errs",
	"internal/reading":       "clip csvcell userfile",
	"internal/readingfile":   "clip csvcell reading userfile",
	"internal/jsonata":       "std regexcost",
	"internal/client":        "std errs mqtt secret",
	// seams and their drivers
	"internal/store":                 "std errs",
	"internal/store/migrations":      "std",
	"internal/store/sqlite":          "damage errs reserve store store/migrations",
	"internal/store/postgres":        "errs secret store store/migrations",
	"internal/store/postgres/pgtest": "secret store/postgres",
	"internal/store/dbtest":          "store store/postgres store/postgres/pgtest store/sqlite",
	"internal/store/storetest":       "std errs store",
	"internal/cluster":               "cluster/group cluster/health cluster/replica cluster/trunk errs keytls poll secret sleep wire",
	"internal/cluster/group":         "cluster/raftlog errs sleep",
	"internal/cluster/raftlog":       "damage",
	"internal/cluster/replica":       "cluster/group pebblefs store store/sqlite wire",
	"internal/cluster/trunk":         "std poll",
	"internal/cluster/health":        "std",
	"internal/series":                "auth damage errs pebblefs salvage",
	"internal/keyring":               "auth errs secret store",
	"internal/ca/token":              "errs secret",
	"internal/ca/token/tokentest":    "std",
	"internal/engine":                "std auth errs mqtt quota topic",
	"internal/engine/embedded":       "auth damage engine errs mqtt pebblefs quota salvage topic",
	"internal/engine/enginetest":     "std auth engine errs mqtt quota topic",
	"internal/engine/remote":         "std auth engine errs quota topic wire",
	"internal/engine/spread":         "std auth engine engine/remote quota topic",
	"internal/wire":                  "auth engine errs quota",
	// engines behind a link, for tests
	"internal/engine/remote/remotetest": "auth engine engine/embedded engine/enginetest engine/remote nettest",
	// domain
	"internal/audit":          "auth clip csvcell errs keyring secret store",
	"internal/ca":             "std audit auth ca/ocsp errs keyring store userfile",
	"internal/ca/ocsp":        "std",
	"internal/ca/catest":      "std auth ca errs keyring store",
	"internal/profile":        "std auth errs permission quota topic",
	"internal/home":           "std auth engine errs profile topic",
	"internal/monitor":        "std auth engine errs mqtt profile quota topic",
	"internal/quickstart":     "std auth errs quota topic",
	"internal/alert/webhook":  "std errs fetch secret",
	"internal/alert/mail":     "errs secret",
	"internal/alert/chat":     "clip",
	"internal/letter":         "alert/mail clip errs store",
	"internal/alert":          "alert/chat alert/mail alert/webhook audit auth clip damage errs keyring letter permission registry secret store",
	"internal/backup":         "alert artifact artifact/blob auth backup/archive backup/place clip damage engine engine/embedded errs keyring registry series store store/dump store/sqlite",
	"internal/backup/archive": "backup/place",
	"internal/backup/place":   "errs",
	"internal/store/dump":     "store",
	"internal/history":        "alert audit auth clip engine errs permission reading readingfile registry series store topic turns",
	"internal/history/prom":   "clip errs history regexcost series turns",
	"internal/period":         "",
	"internal/activity":       "auth errs keyring store",
	"internal/reach":          "activity audit auth errs period permission registry turns",
	"internal/incident":       "alert artifact audit auth clip errs keyring letter period permission reach registry secret store",
	"internal/artifact":       "alert artifact/blob artifact/tuf auth clip errs keyring permission quota registry secret store tcpack",
	"internal/artifact/blob":  "auth errs keyring",
	"internal/artifact/tuf":   "",
	"internal/artifact/pull":  "",
	"internal/rollout":        "alert artifact auth clip errs keyring manage permission presence registry store",
	"internal/edgehub":        "alert auth clip edge/link edge/plan edge/registermap edge/template edge/tunnel errs permission reach registry rollout sleep store turns",
	"internal/alarm":          "alert audit auth clip engine errs history permission reading registry series store topic",
	"internal/queue":          "std alert audit auth engine errs permission quota registry store",
	"internal/latest":         "std audit auth engine errs keyring permission registry store topic",
	"internal/twin":           "audit auth clip engine errs jsonata keyring permission regexcost registry store topic",
	"internal/outlet":         "std audit auth clip engine errs fetch jsonata keyring permission registry store topic",
	"internal/presence":       "std auth clip errs permission registry store",
	"internal/fleet":          "audit auth clip errs latest manage permission presence registry store",
	"internal/usage":          "std auth engine errs permission registry store",
	"internal/manage":         "audit auth clip engine errs permission regexcost registry store topic",
	"internal/mosquitto":      "std clip errs topic",
	"internal/devicelist":     "auth clip errs userfile",
	"internal/span":           "secret",
	"internal/trace":          "std audit auth clip errs mqtt permission profile registry store topic",
	"internal/bridge":         "std auth client clip errs mqtt registry secret topic",
	"internal/oidc":           "auth/jwt errs secret",
	"internal/passkey":        "errs",
	"internal/oidc/oidctest":  "",
	"internal/servercert":     "audit auth errs secret store userfile",
	// the registry, from the bottom up: everybody else imports only its top
	"internal/registry/core":         "audit auth ca clip errs keyring letter permission refusal store",
	"internal/registry/tokens":       "auth auth/sasl errs registry/core secret",
	"internal/registry/records":      "auth ca errs permission profile registry/core secret store topic",
	"internal/registry/refusals":     "audit auth errs refusal registry/core store",
	"internal/registry/access":       "auth errs permission profile registry/core registry/records registry/refusals store",
	"internal/registry/limits":       "auth errs permission quota registry/access registry/core registry/records store",
	"internal/registry/networks":     "auth errs permission registry/access registry/core registry/records registry/refusals store",
	"internal/registry/members":      "auth errs permission registry/access registry/core registry/records registry/tokens store",
	"internal/registry/orgs":         "audit auth errs permission quota registry/access registry/core registry/limits registry/members registry/records registry/tokens store",
	"internal/registry/applications": "auth errs permission registry/access registry/core registry/members registry/records registry/refusals registry/tokens secret store topic",
	"internal/registry/ledger":       "auth errs period permission profile registry/access registry/core registry/records store",
	"internal/registry/locks":        "auth errs permission registry/access registry/core registry/members registry/records registry/tokens store",
	"internal/registry/devices":      "auth errs permission registry/access registry/core registry/records registry/tokens secret store",
	"internal/registry/credentials":  "auth auth/jwt errs permission registry/access registry/applications registry/core registry/devices registry/records registry/tokens secret store",
	"internal/registry/users":        "auth auth/sasl errs password permission profile registry/access registry/core registry/credentials registry/records registry/tokens secret store",
	"internal/registry/certificates": "auth ca errs permission registry/access registry/core registry/devices registry/locks registry/records registry/refusals store",
	"internal/registry/enrolment":    "auth ca errs permission registry/access registry/certificates registry/core registry/devices registry/records registry/refusals registry/tokens secret store",
	"internal/registry/authorities":  "auth ca ca/ocsp clip errs permission registry/access registry/certificates registry/core registry/devices registry/records registry/refusals registry/tokens store",
	"internal/registry/hostnames":    "auth errs permission registry/access registry/core registry/records registry/tokens secret servercert store",
	"internal/registry/people":       "audit auth errs letter password permission registry/access registry/core registry/members registry/records registry/refusals registry/tokens secret store",
	"internal/registry/oauth":        "auth auth/jwt errs permission profile registry/access registry/applications registry/core registry/credentials registry/people registry/records registry/refusals registry/tokens secret store",
	"internal/registry/verify":       "auth auth/jwt auth/sasl ca errs permission profile refusal registry/access registry/applications registry/authorities registry/certificates registry/core registry/credentials registry/devices registry/enrolment registry/hostnames registry/limits registry/networks registry/oauth registry/orgs registry/people registry/records registry/refusals registry/tokens registry/users secret store topic userfile",
	"internal/registry/idempotency":  "audit auth errs permission registry/access registry/core store",
	"internal/registry":              "audit auth errs keyring letter permission quota refusal registry/access registry/applications registry/authorities registry/certificates registry/core registry/credentials registry/devices registry/enrolment registry/hostnames registry/idempotency registry/ledger registry/limits registry/locks registry/members registry/networks registry/oauth registry/orgs registry/people registry/records registry/refusals registry/tokens registry/users registry/verify secret store",
	// faces: they never import each other
	"internal/broker":           "auth door engine errs mqtt poll quota refusal secret sleep tlstrim topic wire",
	"internal/role":             "errs keytls secret",
	"internal/weblink":          "std",
	"internal/series/remote":    "auth errs keyring keyring/lend series wire",
	"internal/backup/remote":    "backup/archive backup/place errs wire",
	"internal/frontlink":        "auth broker engine errs keyring keyring/lend mqtt quota refusal secret sleep topic wire",
	"internal/keyring/lend":     "auth keyring wire",
	"internal/ota":              "artifact auth ca clip errs manage registry rollout secret store userfile",
	"internal/api":              "alarm alert artifact artifact/tuf audit auth auth/jwt backup clip cluster/health backup/archive backup/place bridge ca ca/ocsp edge/link edge/plan edge/registermap edge/template edgehub errs fleet history history/prom incident letter manage permission presence queue quota reach reading refusal registry rollout secret series servercert store trace twin usage userfile",
	"internal/console":          "alarm alert artifact audit auth backup cluster/health bridge ca clip edge/plan edge/registermap edgehub engine errs fleet history incident latest manage oidc passkey permission presence profile quota reach reading readingfile refusal registry rollout secret series topic trace usage userfile",
	"internal/compat":           "auth errs permission registry",
	"internal/compat/cloudmqtt": "std auth compat errs permission registry secret",
	"internal/compat/watson":    "std auth ca compat errs latest manage outlet permission presence registry secret twin",
	"internal/rpc":              "std audit auth ca errs keyring keytls secret store",
	"internal/edge":             "std client edge/dialer edge/link edge/panel edge/plan edge/plant edge/sources edge/tunnel errs mqtt reading secret userfile",
	"internal/edge/update":      "artifact/pull artifact/tuf",
	"internal/edge/command":     "edge edge/link edge/plan edge/plant edge/update errs secret terminal userfile",
	"internal/edge/plan":        "clip errs topic userfile",
	"internal/edge/registermap": "clip edge/plan errs userfile",
	"internal/edge/dialer":      "",
	"internal/edge/template":    "clip csvcell edge/plan errs userfile",
	"internal/edge/link":        "clip errs",
	"internal/edge/tunnel":      "clip edge/link errs",
	"internal/edge/modbus":      "edge/plan",
	"internal/edge/opcua":       "edge/plan secret",
	"internal/edge/localmqtt":   "client edge/plan mqtt reading secret topic userfile",
	"internal/edge/plant":       "clip edge/link edge/localmqtt edge/modbus edge/opcua edge/plan secret userfile",
	"internal/edge/panel":       "edge/link errs secret",
	"internal/edge/sources":     "",
	// the whole
	"internal/node":   "activity alarm alert alert/mail alert/webhook api artifact artifact/blob audit auth backup backup/place backup/remote bridge broker ca ca/ocsp ca/token client cluster cluster/health cluster/replica compat/cloudmqtt compat/watson config console country damage door edge/link edgehub engine engine/embedded engine/remote engine/spread errs fetch fleet frontlink history home incident keyring latest letter manage monitor oidc ota outlet permission poll presence queue quickstart quota reach refusal registry reserve role rollout rpc salvage secret series series/remote servercert sleep span store store/postgres store/sqlite tlstrim trace twin usage userfile weblink wire",
	"cmd/keepmq-edge": "edge/command",
	"internal/doctor": "config damage errs node",
	"internal/cli":    "clip cluster cluster/health artifact artifact/pull artifact/tuf audit backup backup/archive backup/place ca client config devicelist doctor edge edge/command edge/registermap edge/link edge/plan edge/template edge/tunnel edgehub errs incident mosquitto mqtt node reach reading readingfile rollout rpc secret series sleep terminal topic userfile",
	"cmd/keepmq":      "std cli",
	"client":          "std",
	// proof
	"bench":            "bench/floor mqtt secret",
	"bench/routing":    "auth cluster engine/spread",
	"bench/floor":      "std mqtt",
	"test/server":      "std client",
	"test/mailbox":     "std",
	"test/running":     "std client mqtt secret test/server",
	"test/clients":     "test/server",
	"test/browser":     "std test/server",
	"test/soak":        "client mqtt secret test/server",
	"test/packages":    "test/server",
	"test/security":    "mqtt test/server",
	"test/access":      "",
	"test/crash":       "client errs mqtt secret test/server",
	"test/cluster":     "auth cluster/health engine/spread mqtt test/server",
	"test/conformance": "mqtt test/server",
	"test/model":       "std",
	"test/edge":        "std",
}

func TestImports(t *testing.T) {
	out, err := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Imports " "}}`, modulePath+"...").Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		f := strings.Fields(line)
		pkg := strings.TrimPrefix(f[0], modulePath)
		rule, ok := allowed[pkg]
		if !ok {
			t.Errorf("%s is not in the list: say what it may import", pkg)
			continue
		}
		may := map[string]bool{}
		for w := range strings.FieldsSeq(rule) {
			may[w] = true
		}
		for _, imp := range f[1:] {
			local, isLocal := strings.CutPrefix(imp, modulePath)
			local = strings.TrimPrefix(local, "internal/")
			switch {
			case isLocal && !may[local]:
				t.Errorf("%s must not import %s", pkg, local)
			case !isLocal && may["std"] && strings.Contains(strings.Split(imp, "/")[0], "."):
				t.Errorf("%s must not import another module (%s)", pkg, imp)
			}
		}
	}
}
