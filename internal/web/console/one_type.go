package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

const typePath = "/devices/types/one"

// A typePage is the first tab of a device type. It lists the channels, among them the computed ones.
type typePage struct {
	frame
	said
	Type               records.DeviceType
	Channels, Computed []displayRow
}

func (s *server) showType(w http.ResponseWriter, r *http.Request, actor iam.Actor, p typePage) (err error) {
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	if p.Type, err = s.registry.Devices.DeviceType(r.Context(), actor, p.Org.ID, r.FormValue("type")); err != nil {
		return err
	}
	rows, err := s.displayRows(r, actor, p.frame, p.Type.ID)
	if optional(err) != nil {
		return err
	}
	for _, row := range rows {
		if row.Formula != "" {
			p.Computed = append(p.Computed, row)
		} else if len(p.Channels) < channelRows {
			p.Channels = append(p.Channels, row)
		}
	}
	return s.render(w, r, p.status(), "one_type.html", p)
}

// A typeHead begins each tab of a device type: part "type head".
type typeHead struct {
	frame
	Type string
	Tabs []tab
}

// TypeHead returns the head of the current page, which is about a device type.
func (f frame) TypeHead(typ string) typeHead {
	head := typeHead{frame: f, Type: typ}
	add := func(words, path string, offered bool) {
		if offered {
			head.Tabs = append(head.Tabs, tab{words, pageOf(path, f.Org.ID, "type", typ), path == f.Here})
		}
	}
	add("Overview", typePath, true)
	add("Labels and units", typeChannelsPath, true)
	add("Topics", "/devices/types/topics", true)
	add("Decoder", decoderPath, true)
	add("Schema", schemaPath, true)
	add("Commands", typeCommandsPath, true)
	add("Default state", defaultsPath, f.MayForAll("command:receive") && f.MayForAll("event:receive"))
	return head
}

const typeCommandsPath = "/devices/types/commands"

// A typeCommandsPage edits the commands that a device type declares.
type typeCommandsPage struct {
	frame
	said
	Type   string
	Stored command.Declaration
	Form   input
}

func (s *server) typeCommands(w http.ResponseWriter, r *http.Request, actor iam.Actor, p typeCommandsPage) error {
	return s.render(w, r, p.status(), "type_commands.html", p)
}

func (s *server) typeCommandsPage(r *http.Request, actor iam.Actor) (p typeCommandsPage, err error) {
	p.said, p.Type = newSaid(r), r.FormValue("type")
	p.frame, err = s.frame(r, actor)
	if err != nil {
		return p, err
	}
	p.Stored, err = s.Commands.Declaration(r.Context(), actor, p.Org.ID, p.Type)
	p.Form = input{Name: "declaration", Label: "Declaration", Type: "area", Rows: 16, Max: command.MaxDeclaration, Value: p.Stored.Text,
		Example: `{"commands": [{"name": "reboot"}, {"name": "stop", "schema": {"properties": {"ramp": {"type": "integer"}}}}]}`}
	return p, err
}

// changeTypeCommands saves or removes a declaration.
func (s *server) changeTypeCommands(w http.ResponseWriter, r *http.Request, actor iam.Actor, p typeCommandsPage) (err error) {
	r = collectWarnings(r)
	done := "saved"
	if posted(r, "do") == "remove" {
		done = "deleted"
		err = s.Commands.Undeclare(r.Context(), actor, p.Org.ID, p.Type)
	} else {
		p.Form.Value = strings.ReplaceAll(r.PostFormValue("declaration"), "\r\n", "\n")
		_, err = s.Commands.Declare(r.Context(), actor, p.Org.ID, p.Type, p.Form.Value)
	}
	if err == nil {
		return s.warnAndLeadTo(w, r, actor, typeCommandsPath, p.Org.ID, done, "type", p.Type)
	}
	if err := p.refused(err); err != nil {
		return err
	}
	return s.render(w, r, p.status(), "type_commands.html", p)
}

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
