package console

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/device/bulk"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A devicesPage finds devices and gateways.
type devicesPage struct {
	frame
	said
	query url.Values

	Filter  bulk.Filter
	Types   []choice
	Groups  []choice
	Loading bool // the inventory is not ready yet, so there are no Counts, and at most the first Devices

	BadCondition string // why the filter's condition cannot be read
	UnknownName  string // a warning of something in that condition

	Counts  inventory.Counts
	Sort    string // as inventory.Query has it, or valueOrder and a channel
	Notice  string // why the list is not as it was asked for
	Devices []deviceRow
	Columns valueColumns
	Pages   pager
	CSV     csvForm
}

// A deviceRow is one device of the list.
type deviceRow struct {
	inventory.Row
	Values []shownValue // one for each chosen column, or without any, its first few
}

// devices lists the devices that the request asks for.
func (s *server) devices(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	q := r.URL.Query()
	p := devicesPage{frame: f, said: newSaid(r), query: q, Filter: filterOf(q), Sort: cmp.Or(q.Get("sort"), inventory.ByName)}
	p.Columns.Chosen, err = chosenColumns(w, r, f.Org.ID)
	if err != nil {
		return err
	}
	for _, once := range []string{"done", "columns", "column"} {
		q.Del(once)
	}
	p.Types, err = s.typeChoices(r, actor, f)
	if err != nil {
		return err
	}
	p.Groups, err = s.groupChoices(r, actor, f)
	if err != nil {
		return err
	}
	ready, err := s.Inventory.Ready(r.Context(), actor, f.Org.ID)
	if err != nil {
		return err
	}
	p.Loading = !ready
	if _, err := selector.Parse(p.Filter.Where); err != nil {
		p.BadCondition = errs.Message(err) // it may be half typed
	} else if err := s.findDevices(r, actor, &p); err != nil {
		return err
	}
	ctx, warnings := warning.Collect(r.Context())
	s.registry.Devices.WarnOfCondition(ctx, actor, f.Org.ID, p.Filter.Where)
	p.UnknownName = warnings.String()
	p.CSV = devicesCSVForm(r, p)
	return s.render(w, r, http.StatusOK, "devices.html", p)
}

// findDevices fills in the page's devices and their values.
func (s *server) findDevices(r *http.Request, actor iam.Actor, p *devicesPage) error {
	ctx := r.Context()
	values, err := s.newValueReader(ctx, actor, p.frame)
	if err != nil {
		return err
	}
	filter, _ := p.Filter.OfInventory()
	q := inventory.Query{Filter: filter, Sort: p.Sort, Page: iam.Page{Limit: devicesPerPage, After: p.query.Get("after")}}
	var found inventory.Result
	q.Sort = strings.Replace(q.Sort, valueOrder, inventory.ByChannel, 1)
	if p.Loading {
		found.Rows, err = s.firstDevices(ctx, actor, p.Org.ID, q)
	} else {
		found, err = s.Inventory.Find(ctx, actor, p.Org.ID, q)
	}
	if err != nil {
		return err
	}
	p.Counts = found.Counts
	if q.Page.After != "" {
		p.Pages.First = p.With("after", "")
	}
	if found.Next != "" {
		p.Pages.Next = p.With("after", found.Next)
	}
	for _, row := range found.Rows {
		p.Devices = append(p.Devices, deviceRow{Row: row})
	}
	if err := values.fill(ctx, &p.Columns, p.Devices); err != nil {
		// The devices must stay manageable while the history is unavailable.
		s.log.ErrorContext(ctx, "read last values", "org", p.Org.ID, "err", err)
		p.Notice, p.Columns = "The latest values cannot be read now.", valueColumns{}
	}
	return nil
}

// firstDevices returns the start of a plain list from the registry, which needs no inventory. For other lists it returns none.
func (s *server) firstDevices(ctx context.Context, actor iam.Actor, org auth.OrgID, q inventory.Query) ([]inventory.Row, error) {
	if q.Filter != (inventory.Filter{Type: q.Type}) || q.Sort != inventory.ByName || q.Page.After != "" {
		return nil, nil
	}
	found, _, err := s.registry.Devices.Devices(ctx, actor, org, devices.DeviceFilter{Type: q.Type}, q.Page)
	if err != nil {
		return nil, err
	}
	return s.Inventory.Rows(ctx, actor, org, found...)
}

// filterOf reads what devices a request asks for.
func filterOf(q url.Values) bulk.Filter {
	state := q.Get("state")
	formerNames := map[string]string{bulk.Connected: inventory.Online, bulk.Away: inventory.Offline} // in bookmarks
	return bulk.Filter{
		Search:  strings.TrimSpace(q.Get("search")),
		Where:   strings.TrimSpace(q.Get("where")),
		Type:    q.Get("type"),
		Prefix:  strings.TrimSpace(q.Get("name")),
		Gateway: q.Get("gateway"),
		Group:   q.Get("group"),
		State:   cmp.Or(formerNames[state], state),
	}
}

// groupChoices returns the groups to choose from. It returns none if there are too many, or if the person may not see them.
func (s *server) groupChoices(r *http.Request, actor iam.Actor, f frame) ([]choice, error) {
	if !f.May("group:read") {
		return nil, nil
	}
	groups, more, err := s.registry.Devices.Groups(r.Context(), actor, f.Org.ID, iam.Page{Limit: maxChoices})
	if err != nil || more != "" {
		return nil, err
	}
	var all []choice
	for _, g := range groups {
		all = append(all, choice{g.ID, nameOf(g)})
	}
	return all, nil
}

// With returns the address of the list with one parameter changed, or with "" removed.
// It starts at the first page.
func (p devicesPage) With(name, value string) string {
	q := maps.Clone(p.query)
	q.Set("org", string(p.Org.ID))
	q.Del("after")
	q.Set(name, value)
	maps.DeleteFunc(q, func(_ string, values []string) bool { return values[0] == "" })
	return "/devices?" + q.Encode()
}

// Self returns the address of the page, for refreshing it.
func (p devicesPage) Self() string { return p.With("after", p.query.Get("after")) }

// Matches is how many devices the list has on all of its pages.
func (p devicesPage) Matches() int { return p.Counts.Of(p.Filter.State) }

// A filterField is a filter that has no control of its own, and is shown with a link that removes it.
type filterField struct{ Name, Words, Value string }

// Others returns the filters that are set, and have no control of their own.
func (p devicesPage) Others() []filterField {
	var all []filterField
	add := func(name, words, value string, choices []choice) {
		for _, c := range choices {
			if c.Value == value {
				return
			}
		}
		if value != "" {
			all = append(all, filterField{name, words, value})
		}
	}
	add("type", "Type", p.Filter.Type, p.Types)
	add("group", "Group", p.Filter.Group, p.Groups)
	add("gateway", "Behind gateway", p.Filter.Gateway, nil)
	add("name", "Name begins with", p.Filter.Prefix, nil)
	return all
}

// IsOther reports whether Others has the named filter.
func (p devicesPage) IsOther(name string) bool {
	return slices.ContainsFunc(p.Others(), func(f filterField) bool { return f.Name == name })
}

// A stateTab leads to the devices in one state.
type stateTab struct {
	tab
	State string
	Count int
}

// States returns the tabs above the list. Rare states appear only when they apply.
func (p devicesPage) States() []stateTab {
	var all []stateTab
	for _, c := range []choice{
		{"", "All"}, {inventory.Online, "Online"}, {inventory.Offline, "Offline"},
		{inventory.Refused, "Refused"}, {inventory.InAlarm, "In alarm"}, {inventory.Disabled, "Disabled"},
	} {
		t := stateTab{tab{c.Words, p.With("state", c.Value), c.Value == p.Filter.State}, c.Value, p.Counts.Of(c.Value)}
		switch {
		case t.Here:
		case c.Value == inventory.Disabled && t.Count == 0, c.Value == inventory.InAlarm && !p.May("alert:read"):
			continue
		}
		all = append(all, t)
	}
	return all
}

// A sortHeading is the heading of a column that sorts the list: part "sort heading".
type sortHeading struct {
	Words, Address string
	Class          string
	Direction      string // "ascending" or "descending"; "": the list is sorted by another column
}

// Heading returns the heading of a column. first is the order of the first click, and the next reverses it.
func (p devicesPage) Heading(words, first, class string) sortHeading {
	h := sortHeading{Words: words, Address: p.With("sort", first), Class: class}
	by := strings.TrimPrefix(first, "-")
	switch p.Sort {
	case by:
		h.Direction, h.Address = "ascending", p.With("sort", "-"+by)
	case "-" + by:
		h.Direction, h.Address = "descending", p.With("sort", by)
	}
	return h
}

// Empty says why no device is listed.
func (p devicesPage) Empty() empty {
	all := pageOf("/devices", p.Org.ID)
	switch {
	case p.Filter.State != "" && p.Counts.Total > 0:
		return empty{Title: "No matching devices", Text: "No device is in this state.", Action: "Show all", Address: p.With("state", "")}
	case p.Filter != bulk.Filter{} || p.Pages.First != "":
		const covered = "The search covers names, types, serial numbers, descriptions, places and models."
		return empty{Title: "No matching devices", Text: covered, Action: "Show all", Address: all}
	case !p.MayForAll("device:write"):
		return empty{Title: "No devices yet", Text: "You do not have access to any devices."}
	}
	return empty{
		Title:   "No devices yet",
		Text:    "Create the first one, and see its first message a minute later.",
		Action:  "Add a device",
		Address: pageOf("/devices/new", p.Org.ID),
		Command: "keepmq device create sensor kitchen --org " + string(p.Org.ID),
	}
}
