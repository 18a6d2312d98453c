package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

const (
	schemaPath = "/devices/types/schema"
	// maxSchemaForm leaves room for a form's encoding, in which a line break takes six bytes.
	maxSchemaForm   = 8 * eventschema.MaxText
	maxInvalidShown = 20
)

// A schemaPage edits the schema of a device type's events.
type schemaPage struct {
	frame
	said
	Type    string
	Stored  *eventschema.Definition // nil if the type has none
	Form    []input
	Invalid []refusal.Refusal // the latest, for those who may see refusals
}

func (s *server) typeSchema(w http.ResponseWriter, r *http.Request, actor iam.Actor, p schemaPage) error {
	var shown eventschema.Definition
	if p.Stored != nil {
		shown = *p.Stored
	}
	return s.showSchema(w, r, p, shown)
}

func (s *server) schemaPage(r *http.Request, actor iam.Actor) (p schemaPage, err error) {
	p.said, p.Type = newSaid(r), r.FormValue("type")
	p.frame, err = s.frame(r, actor)
	if err != nil {
		return p, err
	}
	p.Stored, err = s.registry.Devices.EventSchema(r.Context(), actor, p.Org.ID, p.Type)
	if err != nil {
		return p, err
	}
	all, err := s.registry.Verifier.RefusedLately(r.Context(), actor, p.Org.ID, auth.Principal{})
	for _, refused := range all {
		if refused.Schema == p.Type && len(p.Invalid) < maxInvalidShown {
			p.Invalid = append(p.Invalid, refused)
		}
	}
	return p, optional(err)
}

// changeTypeSchema saves or removes a schema.
func (s *server) changeTypeSchema(w http.ResponseWriter, r *http.Request, actor iam.Actor, p schemaPage) error {
	entered := eventschema.Definition{
		Text:   strings.ReplaceAll(r.PostFormValue("schema"), "\r\n", "\n"),
		Refuse: posted(r, "on_invalid") == eventschema.Refuse,
		Events: postedLines(r, "events"),
	}
	wanted, done := &entered, "saved"
	if posted(r, "do") == "remove" {
		wanted, done = nil, "deleted"
	}
	err := s.registry.Devices.SetEventSchema(r.Context(), actor, p.Org.ID, p.Type, wanted)
	if err == nil {
		return leadTo(w, r, schemaPath, p.Org.ID, done, "type", p.Type)
	}
	if err := p.refused(err); err != nil {
		return err
	}
	return s.showSchema(w, r, p, entered)
}

func (s *server) showSchema(w http.ResponseWriter, r *http.Request, p schemaPage, d eventschema.Definition) error {
	p.Form = []input{
		{Name: "schema", Label: "JSON Schema", Type: "area", Rows: 14, Max: eventschema.MaxText, Value: d.Text,
			Example: `{"required": ["celsius"], "properties": {"celsius": {"type": "number"}}}`},
		{Name: "on_invalid", Label: "An invalid event", Value: d.OnInvalid(),
			Choices: []choice{{eventschema.Report, "is accepted and reported"}, {eventschema.Refuse, "is refused"}},
			Hint:    "A refusal disconnects a client of MQTT 3.1.1, unless it sent the event with QoS 0."},
		{Name: "events", Label: "Only events with these names", Type: "area", Rows: 2, Max: 2100, Optional: true,
			Value: strings.Join(d.Events, "\n"), Hint: "One a line."},
	}
	return s.render(w, r, p.status(), "type_schema.html", p)
}
