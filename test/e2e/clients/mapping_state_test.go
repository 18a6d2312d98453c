package clients

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/require"
)

// watson calls the Watson API as the owner, and returns the answer's status and body.
func (p *plant) watson(method, path, contentType, body string) (int, string) {
	p.t.Helper()
	request, err := http.NewRequestWithContext(p.t.Context(), method, p.owner.Server+"/api/v0002"+path, strings.NewReader(body))
	require.OK(p.t, err)
	request.SetBasicAuth(p.owner.Key, p.owner.Token)
	request.Header.Set("Content-Type", contentType)
	response, err := p.owner.HTTP.Do(request)
	require.OK(p.t, err)
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	require.OK(p.t, err)
	return response.StatusCode, string(answer)
}

// changes makes a change through the Watson API, and returns the ID of what it made, if anything.
func (p *plant) changes(method, path, contentType, body string) string {
	p.t.Helper()
	status, answer := p.watson(method, path, contentType, body)
	if status >= http.StatusMultipleChoices {
		p.t.Fatalf("%s %s answers %d %s", method, path, status, answer)
	}
	var made struct{ ID string }
	_ = json.Unmarshal([]byte(answer), &made) // some answers are empty
	return made.ID
}

func (p *plant) newSchema(schema string) string {
	var form bytes.Buffer
	w := multipart.NewWriter(&form)
	require.OK(p.t, w.WriteField("name", "schema"))
	file, err := w.CreateFormFile("schemaFile", "schema.json")
	require.OK(p.t, err)
	_, err = io.WriteString(file, schema)
	require.OK(p.t, err)
	require.OK(p.t, w.Close())
	return p.changes(http.MethodPost, "/draft/schemas", w.FormDataContentType(), form.String())
}

// The first message of a new device already gives it a state and a last event.
func mappedState(p *plant) {
	p.says("", meterType...)
	p.firstMessageGivesState("site/a/m1/data", `{"kwh":21}`)
}

// firstMessageGivesState publishes the event data of meter:m1, with 21 for kwh.
func (p *plant) firstMessageGivesState(topic, payload string) {
	const jsonType = "application/json"
	draft := func(path, format string, a ...any) string {
		return p.changes(http.MethodPost, "/draft"+path, jsonType, fmt.Sprintf(format, a...))
	}
	p.changes(http.MethodPut, "/config/lec", jsonType, `{"enabled":true,"ttlDays":1}`)
	schema := p.newSchema(`{"type":"object","properties":{"kwh":{"type":"number"}}}`)
	event := draft("/event/types", `{"name":"data","schemaId":%q}`, schema)
	physical := draft("/physicalinterfaces", `{"name":"meter"}`)
	logical := draft("/logicalinterfaces", `{"name":"meter","schemaId":%q}`, schema)
	draft("/physicalinterfaces/"+physical+"/events", `{"eventId":"data","eventTypeId":%q}`, event)
	draft("/device/types/meter/physicalinterface", `{"id":%q}`, physical)
	draft("/device/types/meter/logicalinterfaces", `{"id":%q}`, logical)
	draft("/device/types/meter/mappings", `{"logicalInterfaceId":%q,"propertyMappings":{"data":{"kwh":"$event.kwh * 2"}}}`, logical)
	p.changes(http.MethodPatch, "/draft/device/types/meter", jsonType, `{"operation":"activate-configuration"}`)

	p.publishes(p.user(p.t, "fleet"), topic, payload)
	for path, want := range map[string]string{"/state/" + logical: `"kwh":42`, "/events/data": `"format":"json"`} {
		require.EventuallyOK(p.t, timeout, "the answer matches", func() error {
			status, answer := p.watson(http.MethodGet, "/device/types/meter/devices/m1"+path, jsonType, "")
			if !strings.Contains(answer, want) {
				return fmt.Errorf("%s answers %d %s", path, status, answer)
			}
			return nil
		})
	}
}
