package security

import (
	"encoding/json"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// peakMemory returns the most bytes that the server has had resident.
func (s *site) peakMemory(t testing.TB) int64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.PID()))
	require.OK(t, err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib int64
	if _, err := fmt.Sscan(rest, &kib); err != nil {
		t.Fatalf("the server has ended: %v", err)
	}
	return kib << 10
}

const watson = "/api/v0002"

// A tenant calls the HTTP APIs with a manager's key of its organisation.
type tenant struct {
	*site
	*org
	api    string // the path of the organisation
	client *http.Client
}

func (s *site) tenant(t *testing.T, o *org) tenant {
	var key struct{ Key, Token string }
	s.api.Call(http.MethodPost, "/orgs/"+o.id+"/apps", map[string]string{"name": "heavy", "role": "manager"}, &key)
	manager := *o
	manager.key, manager.token = key.Key, key.Token
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: s.TLS()}, Timeout: time.Minute}
	t.Cleanup(client.CloseIdleConnections)
	return tenant{s, &manager, "/api/v1/orgs/" + o.id, client}
}

// A response is the answer to a request. Without one, its status is 0 and its body the error.
type response struct {
	request string
	status  int
	body    string
}

// is checks the status and a part of the body. A refusal must also be short.
func (r response) is(t *testing.T, status int, want string) {
	t.Helper()
	if r.status != status || !strings.Contains(r.body, want) || r.status >= 400 && len(r.body) > 64<<10 {
		t.Errorf("%s: status %d with %d bytes, want %d and %q\n%.400s", r.request, r.status, len(r.body), status, want, r.body)
	}
}

// id returns the ID of what a request has created.
func (r response) id(t *testing.T) string {
	t.Helper()
	var made struct{ ID string }
	if err := json.Unmarshal([]byte(r.body), &made); err != nil || made.ID == "" {
		t.Fatalf("%s: status %d, %.400s", r.request, r.status, r.body)
	}
	return made.ID
}

func (x tenant) send(method, path string, header http.Header, body string) response {
	r := response{request: fmt.Sprintf("%s %s %.80q", method, path, body)}
	req, err := http.NewRequest(method, fmt.Sprintf("https://localhost:%d%s", x.HTTPSPort, path), strings.NewReader(body))
	if err != nil {
		r.body = err.Error()
		return r
	}
	req.Header = header
	req.SetBasicAuth(x.key, x.token)
	res, err := x.client.Do(req)
	if err != nil {
		r.body = err.Error()
		return r
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		r.body = err.Error()
		return r
	}
	r.status, r.body = res.StatusCode, string(text)
	return r
}

func (x tenant) get(path string) response { return x.send(http.MethodGet, path, http.Header{}, "") }

// json sends a string as it is, and any other body as JSON.
func (x tenant) json(method, path string, body any) response {
	text, ok := body.(string)
	if !ok {
		b, _ := json.Marshal(body) // maps of strings always marshal
		text = string(b)
	}
	return x.send(method, path, http.Header{"Content-Type": {"application/json"}}, text)
}

func (x tenant) promql(query string) response {
	header := http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	return x.send(http.MethodPost, x.api+"/prometheus/api/v1/query", header, url.Values{"query": {query}}.Encode())
}

// schema uploads a JSON Schema.
func (x tenant) schema(text string) response {
	var body strings.Builder
	form := multipart.NewWriter(&body)
	_ = form.WriteField("name", "schema") // a strings.Builder does not fail
	_ = form.WriteField("schemaFile", text)
	form.Close()
	return x.send(http.MethodPost, watson+"/draft/schemas", http.Header{"Content-Type": {form.FormDataContentType()}}, body.String())
}

// configure gives a device type the event "e", and a logical interface with a schema.
// It returns the ID of that interface.
func (x tenant) configure(t *testing.T, typ, schema string) string {
	t.Helper()
	type object = map[string]string
	post := func(path string, body object) response { return x.json(http.MethodPost, watson+"/draft"+path, body) }
	event := post("/event/types", object{"name": "e", "schemaId": x.schema("{}").id(t)}).id(t)
	physical := post("/physicalinterfaces", object{"name": "p"}).id(t)
	post("/physicalinterfaces/"+physical+"/events", object{"eventId": "e", "eventTypeId": event}).is(t, http.StatusCreated, "")
	logical := post("/logicalinterfaces", object{"name": "l", "schemaId": x.schema(schema).id(t)}).id(t)
	post("/device/types/"+typ+"/physicalinterface", object{"id": physical}).is(t, http.StatusCreated, "")
	post("/device/types/"+typ+"/logicalinterfaces", object{"id": logical}).is(t, http.StatusCreated, "")
	return logical
}

func mapping(logical string, properties map[string]string) map[string]any {
	return map[string]any{"logicalInterfaceId": logical, "propertyMappings": map[string]any{"e": properties}}
}

func (x tenant) activate(typ string) response {
	return x.json(http.MethodPatch, watson+"/draft/device/types/"+typ, `{"operation":"activate-configuration"}`)
}
