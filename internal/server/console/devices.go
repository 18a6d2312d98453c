package console

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/keepmq/keepmq/internal/device/bulk"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
)

const (
	devicesPerPage = 50
	maxChoices     = 200 // in a list to choose from; beyond that names are typed
)

// A devicesPage finds devices and gateways.
type devicesPage struct {
	frame
	said
	Form    []input
	Filter  bulk.Filter
	Chosen  bool // something was asked for
	Devices []bulk.Row
	Alarms  map[string][]alarm.Alarm // those that have not cleared, by TYPE:ID
	Pages   pager
	Empty   empty
}

// devices lists the devices that the request asks for.
func (s *server) devices(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	ctx, q := r.Context(), r.URL.Query()
	p := devicesPage{said: newSaid(r), Filter: filterOf(q)}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	p.Chosen = p.Filter != (bulk.Filter{})
	var next string
	// No device has a name that none can have; who types one is not stopped for that.
	if p.Filter.Prefix == "" || auth.CheckName("name", p.Filter.Prefix) == nil {
		if p.Devices, next, err = s.fleet.Find(ctx, actor, p.Org.ID, p.Filter, iam.Page{Limit: devicesPerPage, After: q.Get("after")}); err != nil {
			return err
		}
	}
	var shown []records.Device
	for _, row := range p.Devices {
		shown = append(shown, row.Device)
	}
	if p.Alarms, err = s.standingAlarms(ctx, actor, p.Org.ID, shown...); err != nil {
		return err
	}
	p.Pages = pageAfter(r, next)
	if p.Form, err = s.findForm(r, actor, p); err != nil {
		return err
	}
	p.Empty = p.nothing()
	s.render(w, r, http.StatusOK, "devices.html", p)
	return nil
}

// filterOf reads what devices a request asks for.
func filterOf(q url.Values) bulk.Filter {
	return bulk.Filter{Type: q.Get("type"), Prefix: strings.TrimSpace(q.Get("name")), Gateway: q.Get("gateway"), Group: q.Get("group"), State: q.Get("state")}
}

// pageAfter leads through the list that r asks for.
func pageAfter(r *http.Request, next string) (p pager) {
	q := r.URL.Query()
	if q.Get("after") != "" {
		q.Del("after")
		p.First = r.URL.Path + "?" + q.Encode()
	}
	if next != "" {
		q.Set("after", next)
		p.Next = r.URL.Path + "?" + q.Encode()
	}
	return p
}

// findForm is what devices can be found by.
func (s *server) findForm(r *http.Request, actor iam.Actor, p devicesPage) ([]input, error) {
	form := []input{{Name: "name", Label: "Name begins with", Value: p.Filter.Prefix, Type: "search", Max: 36, Optional: true}}
	types, err := s.typeChoices(r, actor, p.frame)
	if err != nil {
		return nil, err
	}
	form = append(form, input{Name: "type", Label: "Type", Value: p.Filter.Type, Choices: anyOf(types), Optional: true})
	form = append(form, input{Name: "state", Label: "State", Value: p.Filter.State, Optional: true,
		Choices: anyOf([]choice{{bulk.Connected, "Connected"}, {bulk.Away, "Disconnected"}, {bulk.Disabled, "Disabled"}})})
	if p.Filter.Gateway != "" {
		return append(form, input{Name: "gateway", Label: "Behind gateway", Value: p.Filter.Gateway, Max: 73, Optional: true}), nil
	}
	if !p.May("group:read") {
		return form, nil
	}
	groups, more, err := s.registry.Devices.Groups(r.Context(), actor, p.Org.ID, iam.Page{Limit: maxChoices})
	if err != nil {
		return nil, err
	}
	var choices []choice
	for _, g := range groups {
		choices = append(choices, choice{g.ID, nameOf(g)})
	}
	if more != "" {
		choices = nil
	}
	if len(groups) > 0 {
		form = append(form, input{Name: "group", Label: "Group", Value: p.Filter.Group, Choices: anyOf(choices), Max: 100, Optional: true})
	}
	return form, nil
}

// anyOf puts the choice of any before others. Without others there is nothing to choose from.
func anyOf(all []choice) []choice {
	if len(all) == 0 {
		return nil
	}
	return append([]choice{{"", "Any"}}, all...)
}

func nameOf(g records.Group) string {
	if g.Name != "" {
		return g.Name
	}
	return g.ID
}

// typeChoices returns the device types to choose from; none: they are too many, or not for
// the person to see.
func (s *server) typeChoices(r *http.Request, actor iam.Actor, f frame) (all []choice, err error) {
	if !f.May("type:read") {
		return nil, nil
	}
	types, more, err := s.registry.Devices.DeviceTypes(r.Context(), actor, f.Org.ID, devices.TypeFilter{}, iam.Page{Limit: maxChoices})
	if err != nil || more != "" {
		return nil, err
	}
	for _, t := range types {
		all = append(all, choice{t.ID, t.ID})
	}
	return all, nil
}

// nothing says why no device is listed.
func (p devicesPage) nothing() empty {
	switch {
	case p.Pages.Next != "":
		return empty{Title: "None here", Text: "There may be some on the next page."}
	case p.Chosen || p.Pages.First != "":
		return empty{Title: "No matching devices", Text: "The search matches the start of a name and is case-sensitive.", Action: "Show all", Address: "/devices?org=" + string(p.Org.ID)}
	case !p.MayForAll("device:write"):
		return empty{Title: "No devices yet", Text: "You do not have access to any devices."}
	}
	return empty{Title: "No devices yet", Text: "Create the first one, and see its first message a minute later.", Action: "Add a device", Address: "/devices/new?org=" + string(p.Org.ID),
		Command: "keepmq device create sensor kitchen --org " + string(p.Org.ID)}
}
