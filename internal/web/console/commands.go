package console

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/duration"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
)

// maxTypedPayload keeps the form of a command within maxBody.
const maxTypedPayload = 4000

// A commandsPart is the part of a device's page that sends commands and lists them.
type commandsPart struct {
	Declared []tab // each leads to its form
	Form     *commandForm
	Rows     []commandRow
	Pages    pager
}

// A commandForm sends one declared command or, without a name, any.
type commandForm struct {
	Name, Description string
	Inputs            []input
}

type commandRow struct {
	command.Command
	SenderName string
}

// Badge returns the state of the badge that shows the status.
func (c commandRow) Badge() string {
	if c.Doubt != "" {
		return "wait"
	}
	switch c.Status {
	case command.Succeeded, command.Delivered:
		return "good"
	case command.Failed, command.Expired:
		return "bad"
	case command.Cancelled:
		return "off"
	default:
		return "wait"
	}
}

// Brief returns the beginning of a payload or a reply.
func (commandRow) Brief(b []byte) string { return safetext.Line(unescapeJSON(string(b)), 200) }

func (s *server) deviceCommands(r *http.Request, actor iam.Actor, p *devicePage) error {
	all, next, err := s.Commands.List(r.Context(), actor, p.Org.ID, p.name(), iam.Page{Limit: maxRecords, After: r.URL.Query().Get("after")})
	if err != nil {
		return err
	}
	p.Commands.Pages = pagerAfter(r, next, p.at("commands"))
	name := s.namer(r.Context(), actor, p.frame)
	for _, c := range all {
		p.Commands.Rows = append(p.Commands.Rows, commandRow{c, name.principal(c.Sender)})
	}
	if !p.May("command:publish") {
		return nil
	}
	declared, err := s.Commands.Declaration(r.Context(), actor, p.Org.ID, p.Device.Type)
	if optional(err) != nil {
		return err
	}
	for _, c := range declared.Commands {
		chosen := r.FormValue("name") == c.Name
		p.Commands.Declared = append(p.Commands.Declared, tab{c.Name, p.at("commands") + "&name=" + url.QueryEscape(c.Name), chosen})
		if chosen {
			inputs := append(commandInputs(c), expiryInput(c))
			p.Commands.Form = &commandForm{Name: c.Name, Description: c.Description, Inputs: refill(r, inputs...)}
		}
	}
	if len(declared.Commands) == 0 {
		name := input{Name: "name", Label: "Name", Max: 64}
		p.Commands.Form = &commandForm{Inputs: refill(r, name, payloadInput(), formatInput(), expiryInput(command.Definition{}))}
		if m := p.topics.Of(p.Device.Type); m != nil && m.AWSShadow && len(m.Commands) > 0 {
			way := input{Name: "job", Label: "Send", Optional: true, Choices: []choice{{"", "on its topic for commands"}, {"yes", "as an AWS IoT job"}}}
			p.Commands.Form.Inputs = append(p.Commands.Form.Inputs, refill(r, way)...)
		}
	}
	return nil
}

func payloadInput() input {
	return input{Name: "payload", Label: "Payload", Type: "area", Rows: 3, Max: maxTypedPayload, Optional: true}
}

func formatInput() input {
	return input{Name: "format", Label: "Format", Optional: true, Choices: []choice{{"", "automatic"}, {command.JSON, "JSON"}, {command.Text, "text"}}}
}

// expiryInput offers the command's usual lifetime first.
func expiryInput(c command.Definition) input {
	usual := c.TTL()
	in := input{Name: "expires", Label: "Expires after", Hint: "If the device is offline, the command waits this long."}
	for i, ttl := range []time.Duration{usual, time.Minute, time.Hour, 24 * time.Hour, command.MaxTTL} {
		if i == 0 || ttl != usual {
			in.Choices = append(in.Choices, choice{ttl.String(), formDuration(ttl)})
		}
	}
	return in
}

// A flatSchema describes an object whose fields each fit one input.
type flatSchema struct {
	Required   []string
	Properties map[string]flatField
}

// names returns the sorted names of the fields, the required ones first.
func (s flatSchema) names() []string {
	var required, others []string
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		if slices.Contains(s.Required, name) {
			required = append(required, name)
		} else {
			others = append(others, name)
		}
	}
	return append(required, others...)
}

type flatField struct {
	Type, Title, Description string
	Enum                     []json.RawMessage
	Minimum, Maximum         json.Number
}

// hint returns the field's description and its range.
func (f flatField) hint() string {
	bounds := ""
	switch {
	case f.Minimum != "" && f.Maximum != "":
		bounds = "From " + f.Minimum.String() + " to " + f.Maximum.String() + "."
	case f.Minimum != "":
		bounds = "At least " + f.Minimum.String() + "."
	case f.Maximum != "":
		bounds = "At most " + f.Maximum.String() + "."
	}
	return strings.TrimSpace(bounds + " " + f.Description)
}

func flatSchemaOf(c command.Definition) (s flatSchema, flat bool) {
	if json.Unmarshal(c.Schema, &s) != nil || len(s.Properties) == 0 {
		return s, false
	}
	for _, field := range s.Properties {
		if len(field.Enum) == 0 && !slices.Contains([]string{"string", "number", "integer", "boolean"}, field.Type) {
			return s, false
		}
	}
	return s, true
}

// commandInputs returns no input for a command without a schema, one input for each field of a flat schema, and
// otherwise one input for the whole payload.
func commandInputs(c command.Definition) (all []input) {
	if c.Schema == nil {
		return nil
	}
	schema, flat := flatSchemaOf(c)
	if !flat {
		return []input{payloadInput()}
	}
	for _, name := range schema.names() {
		field := schema.Properties[name]
		in := input{Name: "field." + name, Label: name, Hint: field.hint(), Optional: !slices.Contains(schema.Required, name)}
		if field.Title != "" {
			in.Label = field.Title
		}
		for _, value := range field.Enum {
			in.Choices = append(in.Choices, choice{string(value), strings.Trim(string(value), `"`)})
		}
		if field.Type == "boolean" && in.Choices == nil {
			in.Choices = []choice{{"true", "yes"}, {"false", "no"}}
		}
		if in.Choices != nil { // no value is sent to a machine just because it came first in a list
			in.Choices = slices.Insert(in.Choices, 0, choice{})
		}
		all = append(all, in)
	}
	return all
}

// postedPayload returns the payload that the inputs of a command describe. The service checks it.
func postedPayload(r *http.Request, c command.Definition) ([]byte, error) {
	schema, flat := flatSchemaOf(c)
	if !flat {
		return []byte(strings.ReplaceAll(posted(r, "payload"), "\r\n", "\n")), nil
	}
	fields := map[string]any{}
	for name, field := range schema.Properties {
		value := r.PostFormValue("field." + name)
		isText := field.Type == "string" && len(field.Enum) == 0
		switch {
		case value == "":
		case !isText && json.Valid([]byte(value)):
			fields[name] = json.RawMessage(value)
		default:
			fields[name] = value
		}
	}
	var payload bytes.Buffer
	encoder := json.NewEncoder(&payload)
	encoder.SetEscapeHTML(false) // small parsers do not read \u escapes
	err := encoder.Encode(fields)
	return bytes.TrimSpace(payload.Bytes()), err
}

func (s *server) sendCommand(r *http.Request, actor iam.Actor, p *devicePage) (show, done string, err error) {
	show, done = "commands", "command-queued"
	declared, err := s.Commands.Declaration(r.Context(), actor, p.Org.ID, p.Device.Type)
	if optional(err) != nil {
		return show, done, err
	}
	request := command.Request{Devices: []records.DeviceName{p.name()}, Name: posted(r, "name"), Format: posted(r, "format")}
	request.Job = posted(r, "job") != ""
	var definition command.Definition
	for _, c := range declared.Commands {
		if c.Name == request.Name {
			definition = c
		}
	}
	request.Payload, err = postedPayload(r, definition)
	if err != nil {
		return show, done, err
	}
	if expires := posted(r, "expires"); expires != "" {
		request.TTL, err = duration.Parse(expires)
		if err != nil {
			return show, done, errs.E(errs.Invalid, "choose the expiry from the list")
		}
	}
	_, err = s.Commands.Send(r.Context(), actor, p.Org.ID, request)
	return show, done, err
}

func (s *server) cancelCommand(r *http.Request, actor iam.Actor, p *devicePage) (show, done string, err error) {
	_, err = s.Commands.Cancel(r.Context(), actor, p.Org.ID, posted(r, "command"))
	return "commands", "command-cancelled", err
}

// A broadcastsPage sends a command to many devices, and shows how far the earlier ones have come.
type broadcastsPage struct {
	frame
	said
	Broadcasts []command.Broadcast
	Form       []input
	Pages      pager
	Address    string
}

func (s *server) broadcasts(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showBroadcasts(w, r, actor, said{})
}

func (s *server) showBroadcasts(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := broadcastsPage{said: what}
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	after := r.FormValue("after")
	all, next, err := s.Commands.Broadcasts(r.Context(), actor, p.Org.ID, iam.Page{Limit: 20, After: after})
	if err != nil {
		return err
	}
	const path = "/devices/jobs/commands"
	p.Broadcasts, p.Pages, p.Address = all, pagerAfter(r, next, pageOf(path, p.Org.ID)), pageOf(path, p.Org.ID, "after", after)
	where := conditionInput("")
	where.Example = `firmware != "2.4.0"`
	devices := commandedDevices.input("Devices", "")
	devices.Optional = true // a condition is enough
	p.Form = refill(r, foldNamed([]input{devices, {Name: "name", Label: "Command", Max: 64}, payloadInput(), where, formatInput()}, "format")...)
	return s.render(w, r, p.status(), "broadcasts.html", p)
}

// changeBroadcasts starts a broadcast, or cancels one.
func (s *server) changeBroadcasts(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	if id := posted(r, "cancel"); id != "" {
		_, err = s.Commands.CancelBroadcast(r.Context(), actor, org.ID, id)
	} else {
		err = s.startBroadcast(r, actor, org.ID)
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showBroadcasts, said{})
	}
	return redirect(w, r, pageOf("/devices/jobs/commands", org.ID))
}

// commandedDevices is the field for the devices that get a command.
var commandedDevices = deviceField{Name: "devices", Devices: maxConditionDevices, Groups: 1, Type: true}

func (s *server) startBroadcast(r *http.Request, actor iam.Actor, org auth.OrgID) error {
	chosen, err := s.postedDevices(r, actor, commandedDevices)
	if err != nil {
		return err
	}
	named := deviceChoice{Devices: chosen.Devices}
	_, err = s.Commands.StartBroadcast(r.Context(), actor, org, command.Request{
		Group: chosen.Group(), Type: chosen.Type, Where: named.condition(posted(r, "where")), Name: posted(r, "name"),
		Payload: []byte(strings.ReplaceAll(posted(r, "payload"), "\r\n", "\n")), Format: posted(r, "format"),
	})
	return err
}

// A recipient says whether the device that a command is for can get it. A PUBACK does not:
// the broker also acknowledges a message that has no subscriber.
type recipient struct {
	Text string `json:"text"` // empty: unknown, or the message is no command
	Lost bool   `json:"lost"`
}

const useCommands = "One that you send from the Commands tab of its page waits for it."

// liveRecipient reports to the live page whether the message that it has published can reach its device.
func (s *server) liveRecipient(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	var answer recipient
	name := r.PostFormValue("topic")
	typ, id, ok := profile.DeviceIn(name)
	topics, err := s.registry.Access.Topics(r.Context(), org.ID)
	if err != nil {
		return err
	}
	if ok && topics.UsesStandard(typ) && strings.HasPrefix(name, "iot-2/type/"+typ+"/id/"+id+"/cmd/") {
		answer, err = s.recipientOf(r.Context(), actor, records.Device{Org: org.ID, Type: typ, ID: id}, r.PostFormValue("qos") != "0")
		if err != nil {
			return err
		}
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(answer)
}

// recipientOf looks at the sessions of a device and of its gateway. queued says that the
// command's QoS lets it wait in an offline session.
func (s *server) recipientOf(ctx context.Context, actor iam.Actor, name records.Device, queued bool) (recipient, error) {
	lost := func(format string, a ...any) (recipient, error) {
		return recipient{Text: "No device received this: " + fmt.Sprintf(format, a...), Lost: true}, nil
	}
	d, err := s.registry.Devices.Device(ctx, actor, name.Org, name.Type, name.ID)
	if err != nil && errs.CodeOf(err) == errs.NotFound {
		return lost("there is no device %s of type %s.", name.ID, name.Type)
	}
	if err != nil {
		return recipient{}, err
	}
	sessions, err := s.sessionsFor(ctx, actor, d)
	if err != nil {
		return recipient{}, err
	}
	var connected, waiting bool
	for _, c := range sessions {
		if c.Connected && c.Subscriptions > 0 {
			return recipient{Text: fmt.Sprintf("Sent. %s is online, and gets it if it subscribes to this command.", d.ID)}, nil
		}
		connected = connected || c.Connected
		waiting = waiting || c.Subscriptions > 0
	}
	switch {
	case waiting && queued:
		return recipient{Text: fmt.Sprintf("%s is offline. The command waits in its session if it subscribes to it.", d.ID)}, nil
	case waiting:
		return lost("%s is offline, and a command with QoS 0 does not wait for it. "+useCommands, d.ID)
	case connected:
		return lost("%s is online, but has no subscriptions.", d.ID)
	case d.Gateway != "" && len(sessions) == 0:
		// The gateway may be outside the person's groups, so its absence proves nothing.
		return recipient{Text: fmt.Sprintf("Sent, but neither %s nor its gateway is among the clients that you can see.", d.ID), Lost: true}, nil
	}
	return lost("%s is offline, and has no session in which a command could wait. "+useCommands, d.ID)
}

// sessionsFor lists the connections and offline sessions of a device and of its gateway.
func (s *server) sessionsFor(ctx context.Context, actor iam.Actor, d records.Device) ([]brokeradmin.Client, error) {
	var sessions []brokeradmin.Client
	for _, owner := range []string{d.Principal().ID, d.Gateway} {
		if owner == "" {
			continue
		}
		query := brokeradmin.ClientQuery{Device: owner, Offline: true}
		found, _, err := s.Broker.ListClients(ctx, actor, d.Org, query, iam.Page{})
		if err != nil {
			return nil, err
		}
		sessions = append(sessions, found...)
	}
	return sessions, nil
}
