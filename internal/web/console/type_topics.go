package console

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/telemetry/mapper"
)

const (
	topicsPath    = "/devices/types/topics"
	previewListen = 5 * time.Second
)

// A topicsPage edits the mapping of a device type, or makes a type with one.
type topicsPage struct {
	frame
	said
	Type    records.DeviceType // zero for a new one
	Form    []input
	Options []input // that most types do not need
	Preview *mapper.Preview
}

// typeTopics shows a type's mapping. For a new type, the address may carry a suggestion.
func (s *server) typeTopics(w http.ResponseWriter, r *http.Request, actor iam.Actor, p topicsPage) error {
	values := r.URL.Query()
	if p.Type.Mapping != nil {
		values = mappingValues(*p.Type.Mapping)
	}
	return s.showTopics(w, r, p, values)
}

func (s *server) topicsPage(r *http.Request, actor iam.Actor) (p topicsPage, err error) {
	p.said = newSaid(r)
	p.frame, err = s.frame(r, actor)
	if err != nil {
		return p, err
	}
	if id := r.FormValue("type"); id != "" {
		p.Type, err = s.registry.Devices.DeviceType(r.Context(), actor, p.Org.ID, id)
		return p, err
	}
	return p, s.registry.Devices.MayMap(r.Context(), actor, p.Org.ID)
}

// MayMap reports whether the person may change mappings.
func (f frame) MayMap() bool {
	return f.MayForAll("type:write") && f.MayForAll("event:receive")
}

// changeTypeTopics previews, saves or removes a mapping.
func (s *server) changeTypeTopics(w http.ResponseWriter, r *http.Request, actor iam.Actor, p topicsPage) error {
	id := p.Type.ID
	if id == "" {
		id = posted(r, "name")
	}
	err := s.applyTopics(r, actor, &p, id)
	if err == nil && p.Preview == nil {
		return leadTo(w, r, topicsPath, p.Org.ID, "saved", "type", id)
	}
	if err != nil {
		if err := p.refused(err); err != nil {
			return err
		}
	}
	return s.showTopics(w, r, p, r.PostForm)
}

func (s *server) applyTopics(r *http.Request, actor iam.Actor, p *topicsPage, id string) error {
	ctx, org := r.Context(), p.Org.ID
	if posted(r, "do") == "remove" {
		_, err := s.registry.Devices.SetMapping(ctx, actor, org, id, nil)
		return err
	}
	m, err := postedMapping(r, p.Type.Mapping)
	if err != nil {
		return err
	}
	switch {
	case posted(r, "do") == "preview":
		var preview mapper.Preview
		preview, err = s.History.Mapper.Preview(ctx, actor, org, id, m, previewListen)
		if err == nil {
			p.Preview = &preview
		}
	case p.Type.ID == "":
		_, err = s.registry.Devices.CreateDeviceType(ctx, actor, records.DeviceType{Org: org, ID: id, Mapping: &m})
	default:
		_, err = s.registry.Devices.SetMapping(ctx, actor, org, id, &m)
	}
	return err
}

// postedMapping reads the form. before is the mapping that it showed, or nil.
func postedMapping(r *http.Request, before *mapping.Mapping) (mapping.Mapping, error) {
	m := mapping.Mapping{
		Preset: posted(r, "preset"), Prefix: posted(r, "prefix"),
		Events: postedLines(r, "events"), Presence: postedLines(r, "presence"),
		Commands: postedLines(r, "commands"), Replies: postedLines(r, "replies"), Ignore: postedLines(r, "ignore"),
		Online: posted(r, "online"), Offline: posted(r, "offline"), TimeField: posted(r, "time_field"),
		State: posted(r, "state"), AWSShadow: posted(r, "aws_shadow") != "",
		Where: posted(r, "where"), Adopt: postedLines(r, "adopt"),
		ConvertIDs: posted(r, "convert_ids") != "", Confine: posted(r, "confine") != "",
	}
	if before != nil && m.Preset != "" && (m.Preset != before.Preset || m.Prefix != before.Prefix) {
		m.Events, m.Presence, m.Commands, m.Ignore = nil, nil, nil, nil // the preset fills them in again
	} else if before != nil && m.Preset == before.Preset {
		m.Metadata = before.Metadata
	}
	var err error
	if m.Register, err = typedInt("register", posted(r, "register")); err != nil {
		return m, err
	}
	m.OfflineAfter, err = typedDuration("offline_after", posted(r, "offline_after"))
	return m, err
}

// postedLines returns the lines of a field that are not blank.
func postedLines(r *http.Request, name string) []string {
	var lines []string
	for line := range strings.Lines(r.PostFormValue(name)) {
		line = strings.TrimSpace(line)
		if line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// mappingValues returns the form's fields for a mapping.
func mappingValues(m mapping.Mapping) url.Values {
	v := url.Values{
		"preset": {m.Preset}, "prefix": {m.Prefix}, "online": {m.Online}, "offline": {m.Offline}, "time_field": {m.TimeField},
		"events": {strings.Join(m.Events, "\n")}, "presence": {strings.Join(m.Presence, "\n")},
		"commands": {strings.Join(m.Commands, "\n")}, "replies": {strings.Join(m.Replies, "\n")}, "ignore": {strings.Join(m.Ignore, "\n")},
		"register": {strconv.Itoa(m.Register)}, "state": {m.State}, "where": {m.Where}, "adopt": {strings.Join(m.Adopt, "\n")},
	}
	if m.OfflineAfter > 0 {
		v.Set("offline_after", m.OfflineAfter.String())
	}
	if m.ConvertIDs {
		v.Set("convert_ids", "yes")
	}
	if m.AWSShadow {
		v.Set("aws_shadow", "yes")
	}
	if m.Confine {
		v.Set("confine", "yes")
	}
	return v
}

func (s *server) showTopics(w http.ResponseWriter, r *http.Request, p topicsPage, values url.Values) error {
	presets := []choice{{"", "None: the templates below"}}
	for _, preset := range mapping.Presets {
		presets = append(presets, choice{preset.Name, preset.Title})
	}
	templates := func(name, label, hint, example string) input {
		return input{Name: name, Label: label, Type: "area", Rows: 2, Hint: hint, Example: example, Max: 4200, Optional: true}
	}
	if p.Type.ID == "" {
		p.Form = []input{{Name: "name", Label: "Name of the type", Type: "id", Max: 36}}
	}
	p.Form = append(p.Form,
		input{Name: "preset", Label: "Preset", Choices: presets, Hint: "It knows the payloads, and fills in the templates that you leave empty."},
		templates("events", "Events", "One template a line. A level can also be {channel}.", "site/+/{device}/data"),
		templates("presence", "Presence", "Topics that say online or offline.", "site/+/{device}/status"),
		templates("commands", "Commands", "They are not recorded.", "cmd/{device}/{command}"),
		templates("replies", "Replies to commands", "", "reply/{device}/{command}"),
		input{Name: "register", Label: "Register new devices, up to", Type: "whole", Hint: "With 0, you create each device yourself.", Max: 7},
		input{Name: "confine", Label: "A device's own credential", Folded: true,
			Choices: []choice{{"", "follows the topic rules"}, {"yes", "is confined to its own topics"}}})
	p.Options = []input{
		{Name: "where", Label: "Take only new devices where", Max: selector.MaxLength, Optional: true,
			Hint: `With a condition such as model = "EM500-PP", several types can share a preset. The one without a condition takes the rest.`},
		templates("adopt", "Tags that become metadata", "Of ChirpStack's new devices, one a line, as in tags.site.", ""),
		{Name: "prefix", Label: "Prefix of the preset's topics", Max: 100, Optional: true},
		templates("ignore", "Ignore", "Topics that belong to no device, and are not recorded.", ""),
		{Name: "state", Label: "Desired state", Hint: "What its topics begin with.", Example: "state/{device}", Max: 190, Optional: true},
		{Name: "aws_shadow", Label: "AWS IoT's shadow topics", Choices: []choice{{"", "are not served"}, {"yes", "are served"}}},
		{Name: "online", Label: "Payload for online", Max: 100, Optional: true},
		{Name: "offline", Label: "Payload for offline", Max: 100, Optional: true},
		{Name: "offline_after", Label: "Offline after silence of",
			Type: "duration", Hint: "For devices that sleep. Otherwise their connection decides.", Example: "15 min", Max: 20, Optional: true},
		{Name: "time_field", Label: "Field with the time", Hint: "If it is not ts, time or timestamp. For arrival: none.", Max: 100, Optional: true},
		{Name: "convert_ids", Label: "Names that are no valid ids", Choices: []choice{{"", "are reported"}, {"yes", "are converted"}}},
	}
	if !values.Has("register") {
		values.Set("register", strconv.Itoa(mapping.DefaultRegister))
	}
	for _, form := range [][]input{p.Form, p.Options} {
		for i := range form {
			form[i].Value = values.Get(form[i].Name)
		}
	}
	return s.render(w, r, p.status(), "type_topics.html", p)
}

// A suggested is a suggestion with the address of the page that previews and saves it.
type suggested struct {
	mapper.Suggestion
	Address string
}

// suggestedTypes returns the suggestions for whoever may follow them.
func (s *server) suggestedTypes(r *http.Request, actor iam.Actor, f frame) ([]suggested, error) {
	if !f.MayMap() {
		return nil, nil
	}
	found, err := s.History.Mapper.Suggest(r.Context(), actor, f.Org.ID)
	var all []suggested
	for _, x := range found {
		x.Mapping.Register = mapping.DefaultRegister
		values := mappingValues(x.Mapping)
		values.Set("org", string(f.Org.ID))
		values.Set("name", x.Type)
		all = append(all, suggested{x, topicsPath + "?" + values.Encode()})
	}
	return all, optional(err)
}

// A deviceTopic is one template of a mapped device.
type deviceTopic struct {
	Role     mapping.Role
	Template string
}

// topicsOf returns the templates of a device, as far as they follow from its ID.
func (f frame) topicsOf(d records.Device) []deviceTopic {
	m := f.topics.Of(d.Type)
	if m == nil {
		return nil
	}
	var all []deviceTopic
	for _, role := range []mapping.Role{mapping.Events, mapping.Presence, mapping.Commands} {
		for _, template := range m.Templates(role, d.ID) {
			all = append(all, deviceTopic{role, template})
		}
	}
	return all
}

// Topics returns the device's own topics.
func (p devicePage) Topics() []deviceTopic { return p.topicsOf(p.Device) }

// usualMapped returns the usual questions about a device in an organisation with its own topics.
func (p devicePage) usualMapped() []answered {
	var usual []answered
	ask := func(about, action string, d records.Device, role mapping.Role) {
		for _, t := range p.topicsOf(d) {
			if t.Role == role {
				usual = append(usual, answered{About: about, Action: action, Topic: mapping.Example(t.Template)})
				return
			}
		}
	}
	ask("Send events", "publish", p.Device, mapping.Events)
	ask("Be sent commands", "receive", p.Device, mapping.Commands)
	other := records.Device{Type: p.Device.Type, ID: "other-" + p.Device.ID}
	ask("Send events as another device", "publish", other, mapping.Events)
	ask("See what another device sends", "receive", other, mapping.Events)
	return usual
}
