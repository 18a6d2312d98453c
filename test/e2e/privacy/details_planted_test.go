package privacy

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// readable has the names of the API's fields that may be on disk in the clear, by the reason that docs/reference/encryption.md gives.
var readable = map[string]string{
	"names and ids": `id name names type user channel group clients`,
	"labels":        `description label reason`,
	"topic rules":   `rules.filter`,
	"conditions":    `where equals`,
	"settings":      `formula unit sent_unit states set client_id groups_claim scopes second_factor`,
}

// describesDevice matches the fields that must be sealed whatever they are called, and with which every request must succeed.
var describesDevice = regexp.MustCompile(`(^|\.)(info\.\w+|metadata|metadata_patch|stated_metadata|latitude|longitude|elevation|filter\.(search|where))$`)

// Every route that writes in an organisation gets a marked value in each of its texts, one request for each. So do Watson's API, a managed
// device and a discovery message. Afterwards only the fields in readable are on disk in the clear.
func TestPlantedDetailsAreSealed(t *testing.T) {
	t.Parallel()
	t.Run("SQLite", func(t *testing.T) {
		t.Parallel()
		p := plantEverywhere(t)
		stored := rawAndDecoded(p.Installation)
		if len(stored["keepmq.db-wal"]) == 0 {
			t.Error("the search covers no write-ahead log")
		}
		p.search(stored)
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		db, files := pgtest.Empty(t), &fixture.Installation{Endpoint: fixture.Endpoint{T: t}, Home: t.TempDir()}
		dsn, owner := files.File("dsn", db.DSN.Reveal()), files.File("owner", db.OwnerDSN.Reveal())
		p := plantEverywhere(t, "--config", files.File("keepmq.yaml", "store: {driver: postgres, dsn_file: "+dsn+", owner_dsn_file: "+owner+"}"))
		stored := rawAndDecoded(p.Installation)
		stored["the dump"] = pgtest.Dump(t, db)
		p.search(stored)
	})
}

// A planter writes marked values, and remembers where it has put each.
type planter struct {
	*fixture.Installation
	schemas     map[string]*schema
	destination string // a server of the test, for all fields to which KeepMQ would connect
	marks       map[string]plantedField
	requests    int
}

// A plantedField is where a mark was put. Its path is like devices.info.model.
type plantedField struct{ route, path string }

// A schema is the part of a JSON Schema from which a value can be made.
type schema struct {
	Ref        string `json:"$ref"`
	Type       any    // a name, or one and "null"
	Format     string
	Enum       []any
	Minimum    float64
	Required   []string
	Properties map[string]*schema
	Items      *schema
}

// plantEverywhere returns a server that was killed after the planting.
func plantEverywhere(t *testing.T, args ...string) *planter {
	destination := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(destination.Close)
	p := &planter{Installation: fixture.NewFleet(t, args...), marks: map[string]plantedField{}}
	p.destination = strings.Replace(destination.URL, "http:", "https:", 1)
	apply(p.Installation, p.Org, `POST /types {"id": "pump"}
		POST /devices {"type": "pump", "id": "p1", "metadata": {"key": "first"}}
		POST /devices {"type": "pump", "id": "p2", "metadata": {"key": "first"}}
		POST /groups {"id": "hall"}
		POST /groups {"id": "shed"}
		POST /groups {"id": "firsts", "where": "metadata.key = \"first\""}`)
	p.plantByDevices()
	p.plantByWatson()
	p.plantByRoutes()
	p.Server.Kill()
	return p
}

// mark returns a new marked text for a field.
func (p *planter) mark(route, path string) string {
	text := fmt.Sprintf("planted%dx", len(p.marks))
	p.marks[text] = plantedField{route, path}
	return text
}

// markNumber is mark for a coordinate.
func (p *planter) markNumber(route, path string) json.Number {
	text := fmt.Sprintf("47.1%05d7", len(p.marks))
	p.marks[text] = plantedField{route, path}
	return json.Number(text)
}

// fill replaces the words TEXT, DATA and NUMBER by marks that must be sealed, and returns the marks as they are read back.
func (p *planter) fill(route, body string) (filled string, marks []string) {
	filled = regexp.MustCompile(`TEXT|DATA|NUMBER`).ReplaceAllStringFunc(body, func(word string) string {
		mark := p.mark(route, "metadata")
		switch word {
		case "DATA":
			mark = base64.StdEncoding.EncodeToString([]byte(mark))
		case "NUMBER":
			mark = p.markNumber(route, "latitude").String()
		}
		marks = append(marks, mark)
		return mark
	})
	return filled, marks
}

// awaitShown waits until Watson's API shows marks at a path, so that they are known to be stored and to open again.
func (p *planter) awaitShown(path string, marks []string) {
	p.T.Helper()
	app := p.Initial.Application
	login := "Basic " + base64.StdEncoding.EncodeToString([]byte(app.Key+":"+app.Token))
	p.Await(fmt.Sprint(path, " shows ", marks), func() bool {
		answer := p.Answer(http.MethodGet, "/api/v0002"+path, "", "Authorization", login)
		return !slices.ContainsFunc(marks, func(mark string) bool { return !strings.Contains(answer, mark) })
	})
}

func (p *planter) plantByDevices() {
	device := p.Initial.Device
	c, _ := p.Raw(fixture.Account{Client: "d:" + p.Org + ":" + device.Type + ":" + device.ID, User: "use-token-auth", Password: device.Token}, mqtt.V5, true, 0)
	defer c.Close()
	for _, m := range []struct{ topic, payload, shownAt string }{
		{"mgmt/manage", `{"d": {"deviceInfo": {"descriptiveLocation": "TEXT"}, "metadata": {"key": "TEXT"}}}`, ""},
		{"device/update/location", `{"d": {"latitude": NUMBER, "longitude": NUMBER}}`, "/location"},
		{"add/diag/log", `{"d": {"message": "TEXT", "data": "DATA", "severity": 1}}`, "/diag/logs"},
	} {
		payload, marks := p.fill(m.topic, m.payload)
		c.Write(&mqtt.Publish{Topic: []byte("iotdevice-1/" + m.topic), Payload: []byte(payload)})
		p.awaitShown("/device/types/"+device.Type+"/devices/"+device.ID+m.shownAt, marks)
	}

	apply(p.Installation, "plain1", `POST /types {"id": "ha", "mapping": {"preset": "homeassistant", "register": 10}}`)
	discovery, marks := p.fill("discovery", `{"stat_t": "b/data", "dev": {"ids": ["box"], "sa": "TEXT", "sn": "TEXT", "mdl": "TEXT"}}`)
	for _, m := range [][2]string{{"homeassistant/sensor/box/level/config", discovery}, {"b/data", "33"}} {
		p.API.Call(http.MethodPost, "/orgs/plain1/retained/message", keepmq.NewRetainedMessage{Topic: m[0], QOS: 1, Payload: []byte(m[1])}, nil)
	}
	p.Await("the device is discovered", func() bool {
		return strings.Contains(p.Answer(http.MethodGet, "/api/v1/orgs/plain1/devices", "", "Authorization", "Bearer "+p.API.Token()), marks[0])
	})
}

func (p *planter) plantByWatson() {
	const details = `"deviceInfo": {"serialNumber": "TEXT", "description": "TEXT"}, "metadata": {"key": "TEXT"}`
	const device = "/device/types/meter/devices/m1"
	secrets := apply(p.Installation, p.Org, `POST /apps {"name": "Watson", "role": "manager"}`)
	var keys struct{ Items []struct{ Key, Name string } }
	p.API.Call(http.MethodGet, "/orgs/"+p.Org+"/apps", nil, &keys)
	at := slices.IndexFunc(keys.Items, func(k struct{ Key, Name string }) bool { return k.Name == "Watson" })
	p.Initial.Application.Key, p.Initial.Application.Token = keys.Items[at].Key, secrets[0]
	for _, r := range []struct{ method, path, body, shownAt string }{
		{"POST", "/device/types", `{"id": "meter", "classId": "Device", ` + details + `}`, "/device/types/meter"},
		{"PUT", "/device/types/meter", `{` + details + `}`, "/device/types/meter"},
		{"POST", "/device/types/meter/devices", `{"deviceId": "m1", ` + details + `}`, device},
		{"PUT", device, `{"extensions": {"key": "TEXT"}, ` + details + `}`, device},
		{"PUT", device + "/location", `{"latitude": NUMBER, "longitude": NUMBER, "elevation": NUMBER}`, device + "/location"},
		{"POST", device + "/diag/logs", `{"message": "TEXT", "data": "DATA", "severity": 0}`, device + "/diag/logs"},
	} {
		body, marks := p.fill("Watson's "+r.method+" "+r.path, r.body)
		app := p.Initial.Application
		login := "Basic " + base64.StdEncoding.EncodeToString([]byte(app.Key+":"+app.Token))
		if answer := p.Answer(r.method, "/api/v0002"+r.path, body, "Authorization", login, "Content-Type", "application/json"); answer[0] != '2' {
			p.T.Fatalf("%s %s: %s", r.method, r.path, answer)
		}
		p.awaitShown(r.shownAt, marks)
	}

	// A thing needs the definitions before it.
	for line := range strings.Lines(plantRequests) {
		if strings.HasPrefix(line, "POST /interface-definitions") {
			line, _ = p.fill("a thing", strings.Replace(line, `{"parts"`, `{"name": "TEXT", "metadata": {"key": "TEXT"}, "parts"`, 1))
			apply(p.Installation, p.Org, line)
		}
	}
}

func (p *planter) plantByRoutes() {
	var document struct {
		Paths map[string]map[string]struct {
			RequestBody struct {
				Content map[string]struct{ Schema *schema }
			}
		}
		Components struct{ Schemas map[string]*schema }
	}
	p.API.Call(http.MethodGet, "/openapi.json", nil, &document)
	p.schemas = document.Components.Schemas
	for _, path := range slices.Sorted(maps.Keys(document.Paths)) {
		for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodPatch} {
			body := document.Paths[path][strings.ToLower(method)].RequestBody.Content["application/json"].Schema
			if body == nil {
				continue
			}
			fields := p.fieldsOf(body, "")
			if strings.HasPrefix(path, "/orgs/{org}") {
				p.plantByRoute(method, path, body, fields)
			} else if slices.ContainsFunc(fields, describesDevice.MatchString) {
				p.T.Errorf("%s %s describes a device outside of an organisation, where this test plants nothing", method, path)
			}
		}
	}
}

// plantByRoute sends a request for each field, which has that field and the required ones. What a refused request leaves behind counts too.
func (p *planter) plantByRoute(method, path string, body *schema, fields []string) {
	route := method + " " + strings.TrimPrefix(path, "/orgs/{org}")
	address := p.address(path)
	for _, field := range fields {
		value := p.value(body, route, "", field)
		if object, ok := value.(map[string]any); ok {
			maps.Copy(object, fixedFields[route])
		}
		p.requests++
		answer := p.Answer(method, "/api/v1"+address, string(require.Value(json.Marshal(value))), "Authorization", "Bearer "+p.API.Token(),
			"Content-Type", "application/json", "Idempotency-Key", fmt.Sprint("request-number-", p.requests))
		if describesDevice.MatchString(field) && answer[0] != '2' {
			p.T.Errorf("%s with %s: %s", route, field, answer)
		}
	}
}

// known has the values of the parameters and required fields that name something which must exist.
var known = map[string]string{"type": "pump", "device": "pump:p1", "devices": "pump:p1", "group": "hall", "channel": "bar", "role": "viewer",
	"permissions": "device:read"}

// fixedFields has what some routes need besides, or in place of, what their schema requires.
var fixedFields = map[string]map[string]any{
	"POST /devices/{type}/{id}/handovers": {"to": "hall", "from": []string{"shed"}},
	"POST /device-jobs":                   {"action": "enable"},
	"POST /device-jobs/preview":           {"action": "enable"},
}

// destinations are the fields that can make the server connect somewhere.
var destinations = strings.Fields("address addresses crl endpoint issuer jwks_url target to token_url url")

// address fills in the parameters of a path. One that is not known is the first item of the list above it.
func (p *planter) address(path string) string {
	org := p.Org
	if strings.HasPrefix(path, "/orgs/{org}/users") {
		org = "plain1"
	}
	path = strings.NewReplacer("{org}", org, "{type}/{id}", "pump/p1").Replace(path)
	for {
		before, rest, found := strings.Cut(path, "/{")
		if !found {
			return path
		}
		name, after, _ := strings.Cut(rest, "}")
		value := known[name]
		if value == "" || name == "role" {
			value = p.firstListed(before, name)
		}
		path = before + "/" + url.PathEscape(value) + after
	}
}

func (p *planter) firstListed(path, parameter string) string {
	var list struct{ Items []map[string]any }
	if p.API.Do(http.MethodGet, path, nil, &list) == nil && len(list.Items) > 0 && parameter != "role" {
		for _, field := range []string{parameter, "id", "name"} {
			if value, ok := list.Items[0][field].(string); ok {
				return value
			}
		}
	}
	return "new"
}

// resolve follows a reference, and returns the name of the type, or "" for any.
func (p *planter) resolve(s *schema) (*schema, string) {
	if s.Ref != "" {
		s = p.schemas[s.Ref[strings.LastIndex(s.Ref, "/")+1:]]
	}
	if names, ok := s.Type.([]any); ok {
		return s, fmt.Sprint(names[0])
	}
	name, _ := s.Type.(string)
	return s, name
}

func lastName(path string) string { return path[strings.LastIndex(path, ".")+1:] }

func below(path, name string) string { return strings.TrimPrefix(path+"."+name, ".") }

// fieldsOf returns the paths of the fields that can carry a mark.
func (p *planter) fieldsOf(s *schema, path string) (all []string) {
	s, kind := p.resolve(s)
	switch {
	case len(s.Properties) > 0:
		for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
			if name != "$schema" && !slices.Contains(destinations, name) {
				all = append(all, p.fieldsOf(s.Properties[name], below(path, name))...)
			}
		}
		return all
	case kind == "array" && lastName(path) == "metadata": // topics of a mapping
		return []string{path + "[]"}
	case kind == "array":
		return p.fieldsOf(s.Items, path)
	case kind == "number" && describesDevice.MatchString(path), kind == "string" && s.Format == "" && s.Enum == nil, kind == "object", kind == "":
		return []string{path}
	}
	return nil
}

// value returns a value for the field at path. It has the required fields, and those on the way to the field wanted.
func (p *planter) value(s *schema, route, path, wanted string) any {
	s, kind := p.resolve(s)
	name := lastName(path)
	switch {
	case len(s.Properties) > 0:
		object := map[string]any{}
		for key, property := range s.Properties {
			inner := below(path, key)
			if slices.Contains(s.Required, key) || strings.HasPrefix(strings.TrimSuffix(wanted, "[]")+".", inner+".") {
				object[key] = p.value(property, route, inner, wanted)
			}
		}
		return object
	case kind == "array" && name == "metadata":
		return []any{p.mark(route, path+"[]")}
	case kind == "array":
		return []any{p.value(s.Items, route, path, wanted)}
	case s.Enum != nil:
		return s.Enum[0]
	case kind == "boolean":
		return false
	case kind == "number" && describesDevice.MatchString(path):
		return p.markNumber(route, path)
	case kind == "number", kind == "integer":
		return max(s.Minimum, 1)
	case kind != "string":
		return map[string]string{"key": p.mark(route, path)}
	case s.Format == "date-time":
		return "2099-01-01T00:00:00Z"
	case slices.Contains(destinations, name):
		return p.destination
	case known[name] != "" && path != wanted:
		return known[name]
	case name == "stated_metadata":
		return `{"key": "` + p.mark(route, path) + `"}`
	case name == "where":
		return `metadata.key = "` + p.mark(route, path) + `"`
	}
	return p.mark(route, path)
}

var anyMark = regexp.MustCompile(`planted\d+x|47\.1\d{5}7`)

// inHex matches a marked text as a dump of PostgreSQL has bytes.
var inHex = regexp.MustCompile(hex.EncodeToString([]byte("planted")) + `(3\d)+78`)

// search reports the marks that are stored in the clear, except for those of readable fields.
func (p *planter) search(stored map[string][]byte) {
	stored["the server's log"] = []byte(p.Server.Log())
	found := map[plantedField]string{}
	for place, content := range stored {
		marks := anyMark.FindAll(bytes.ToLower(content), -1)
		for _, text := range inHex.FindAll(content, -1) {
			marks = append(marks, require.Value(hex.DecodeString(string(text))))
		}
		for _, mark := range marks {
			if field, ok := p.marks[string(mark)]; ok {
				found[field] = place
			}
		}
	}
	allowed := strings.Fields(strings.Join(slices.Collect(maps.Values(readable)), " "))
	for field, place := range found {
		if describesDevice.MatchString(field.path) || !slices.Contains(allowed, lastName(field.path)) && !slices.Contains(allowed, field.path) {
			p.T.Errorf("%s of %s is in the clear in %s: seal it, or list it in readable and in the manual", field.path, field.route, place)
		}
	}
	if found[plantedField{"POST /devices", "id"}] == "" {
		p.T.Error("the search does not find the id of a device, which is in the clear")
	}
}
