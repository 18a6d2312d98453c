package console_test

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/html"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/ota/artifact"
)

// A filledForm is a form of a page, with its examples typed into their fields.
type filledForm struct {
	method, action string
	values         url.Values
	examples       []string
}

func attribute(n *html.Node, key string) (string, bool) {
	for _, a := range n.Attr {
		if a.Key == key {
			return a.Val, true
		}
	}
	return "", false
}

func fillIn(form *html.Node) filledForm {
	f := filledForm{values: url.Values{}}
	f.method, _ = attribute(form, "method")
	f.action, _ = attribute(form, "action")
	field := "" // the last one
	for n := range form.Descendants() {
		name, _ := attribute(n, "name")
		field = cmp.Or(name, field)
		value, _ := attribute(n, "value")
		kind, _ := attribute(n, "type")
		class, _ := attribute(n, "class")
		_, checked := attribute(n, "checked")
		_, selected := attribute(n, "selected")
		switch {
		case n.Type != html.ElementNode, (kind == "checkbox" || kind == "radio") && !checked:
		case class == "example":
			f.values.Set(field, n.FirstChild.Data)
			f.examples = append(f.examples, n.FirstChild.Data)
		case n.Data == "textarea" && n.FirstChild != nil:
			f.values.Set(name, n.FirstChild.Data)
		case n.Data == "input", selected, (n.Data == "option" || name != "" && n.Data == "button") && !f.values.Has(field):
			f.values.Set(field, value)
		}
	}
	return f
}

// submitExamples sends each form of a page that has examples, with more values from a query string.
func (f *fixture) submitExamples(t *testing.T, page, more string) (tried []string) {
	t.Helper()
	document, err := html.Parse(strings.NewReader(f.do(t, "GET", page).is(t, http.StatusOK).body))
	require.OK(t, err)
	extra, err := url.ParseQuery(more)
	require.OK(t, err)
	for n := range document.Descendants() {
		if n.Type != html.ElementNode || n.Data != "form" {
			continue
		}
		form := fillIn(n)
		if len(form.examples) == 0 {
			continue
		}
		maps.Copy(form.values, extra)
		var a answer
		if form.method == "get" {
			a = f.do(t, "GET", form.action+"?"+form.values.Encode())
		} else {
			a = f.post(t, cmp.Or(form.action, page), form.values)
		}
		if a.status >= http.StatusBadRequest {
			t.Errorf("%s refuses its examples with %d: %s\nin %v", page, a.status, a.matches(`role="alert"[^>]*>(.*?)</p>`), form.values)
		}
		tried = append(tried, form.examples...)
	}
	return tried
}

// The fixture runs no routes and no bridges, and sends no e-mail, so nothing connects to the examples' hosts.
func TestEveryExampleWorks(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	f := start(t)
	plain, fleet := "?org="+string(f.plainOrg(t)), "?org="+string(f.first.Org.ID)
	f.withReading(t)
	firmware := artifact.Artifact{Org: f.first.Org.ID, Name: "firmware", Version: "2.4.0", Size: 1, SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte("x")))}
	_, err := f.services.Artifacts.Push(t.Context(), f.admin, firmware, strings.NewReader("x"))
	require.OK(t, err)
	pages := [][2]string{
		{"/groups" + fleet, "group=north"},
		{"/roles/new" + fleet, "permission=device:read"},
		{"/teams/new" + fleet},
		{"/artifacts" + fleet},
		{"/tunnels" + fleet},
		{"/clients/offline" + fleet},
		{"/devices/jobs/commands" + fleet, "name=reboot"},
		{"/devices/one" + fleet + "&type=sensor&id=sensor-1&show=state"},
		{"/devices/types/commands" + fleet + "&type=sensor"},
		{"/devices/types/decoder" + fleet + "&type=sensor"},
		{"/devices/types/schema" + fleet + "&type=sensor"},
		{"/devices/types/topics" + plain, "name=meter"},
		{"/edge/fleets" + fleet, "name=all&type=sensor"},
		{"/rollouts" + fleet},
		{"/edge" + fleet + "&device=sensor:sensor-1", "numbering=40001&csv=Name,Address,Type%0Apower,40001,uint16"},
		{"/automations/form" + fleet + "&when=cron&does=state", "name=lights&type=sensor&zone=UTC"},
		{"/alarms" + fleet, "channel=celsius"},
		{"/contacts/new" + fleet + "&format=template", "name=own&url=https://127.0.0.1/hook"},
		{"/contacts/new" + fleet + "&format=standard", "name=chat&url=https://127.0.0.1/hook"},
		{"/providers" + fleet, "name=work&client=c&issuer=https://127.0.0.1"},
		{"/settings/networks" + fleet, "mode=deny&countries="}, // those need a database of countries,
		{"/server/mail"},
		{"/dashboards/settings" + fleet + "&id=" + f.importDashboard(t, `{"name": "Hall"}`)},
	}
	for _, org := range []string{fleet, plain} {
		pages = append(pages, [2]string{"/bridges" + org, "name=cloud"}, [2]string{"/routes" + org + "&kind=topic", "source=filter"})
		pages = append(pages, [2]string{"/routes" + org + "&kind=influxdb", "source=filter&password=p"})
		for _, kind := range []string{"postgres", "kafka", "s3", "https", "from-kafka"} {
			pages = append(pages, [2]string{"/routes" + org + "&kind=" + kind, "source=filter&username=u&password=p"})
		}
	}
	byPage := make([][]string, len(pages))
	var submitting sync.WaitGroup // each new route waits some seconds for its start
	for i, page := range pages {
		submitting.Go(func() {
			t.Run(strconv.Itoa(i), func(t *testing.T) { byPage[i] = f.submitExamples(t, page[0], page[1]) })
		})
		if !strings.HasPrefix(page[0], "/routes") && !strings.HasPrefix(page[0], "/bridges") {
			submitting.Wait()
		}
	}
	submitting.Wait()
	tried := slices.Concat(byPage...)
	for _, quoted := range inSources(t, "*.go", `\bExample: +("[^"]+"|\x60[^\x60]+\x60)`) {
		if example, _ := strconv.Unquote(quoted); !slices.Contains(tried, example) {
			t.Errorf("no page of this test has the example %s", quoted)
		}
	}
}

// inSources returns the first group of each match in the package's files.
func inSources(t *testing.T, files, pattern string) (found []string) {
	t.Helper()
	names, err := filepath.Glob(files)
	require.OK(t, err)
	for _, name := range names {
		text, err := os.ReadFile(name)
		require.OK(t, err)
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
			found = append(found, m[1])
		}
	}
	return found
}

func TestPagesNameCommandsOnlyForAReason(t *testing.T) {
	reasons := map[string][]string{
		"it needs a private key that the server must not have":   {"backup", "artifact root"},
		"it acts on the machine that runs it":                    {"cluster", "serve", "edge connect", "simulate"},
		"it works on the owner's files":                          {"org dump", "org import", "diff", "apply", "audit verify"},
		"nobody is signed in, or scripts are off":                {"console link", "sub"},
		"the page does the same up to a size":                    {"history import", "artifact push", "trace", "explain reach"},
		"it happens by itself, and by hand only in an emergency": {"ca rotate"},
	}
	allowed := slices.Concat(slices.Collect(maps.Values(reasons))...)
	for _, files := range []string{"templates/*.html", "templates/parts/*.html"} {
		for _, command := range inSources(t, files, `keepmq ([a-z][a-z ]+)`) {
			if !slices.ContainsFunc(allowed, func(prefix string) bool { return strings.HasPrefix(command, prefix) }) {
				t.Errorf("a page sends people to keepmq %s; let the console do it", command)
			}
		}
	}
}
