package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Every form chooses devices with one text field, for which assets/forms.js proposes values. Commas separate its items:
//
//	Freezer-1            a device, by its id
//	Bakery freezer       a device, by the name that its owner has given it
//	freezer:Freezer-1    a device by its type and id, for when several have that id or name
//	group Cold store     the devices of a group, by its name or its id
//	type freezer         the devices of a type
//	all devices
//
// A word alone never means a group or a type, so a mistyped device cannot become many.

const (
	allDevices = "all devices"
	maxNamed   = 1000 // devices in one field
	// maxConditionDevices is the limit where the devices are stored as a condition, whose length is limited.
	maxConditionDevices = 10
	maxSearches         = 20 // of devices by name in one field, each of which reads the fleet
	maxProposals        = 20 // of each kind
)

// A deviceField describes a field that chooses devices, and the kinds of items that its form accepts.
type deviceField struct {
	Name    string
	Devices int  // how many single devices it takes
	Groups  int  // and how many groups
	Type    bool // it takes a type
	All     bool // it takes "all devices"
	// Topics lets the field name a topic, in organisations with free topics. There, the history decides whether a name is a topic or a device.
	Topics bool
}

// oneDevice returns the field for exactly one device.
func oneDevice(name string) deviceField { return deviceField{Name: name, Devices: 1} }

// gatewayInput returns the field for the gateway that a device is behind.
func gatewayInput(gateway string) input {
	in := oneDevice("gateway").optional("Behind the gateway", gateway, "")
	in.Called, in.Hint = "", "If the device does not connect by itself, enter the name of its gateway."
	return in
}

// A deviceChoice is the value of a deviceField.
type deviceChoice struct {
	Devices []string // as TYPE:ID, or one topic
	Groups  []string // by their ids
	Type    string
	All     bool
}

// newDeviceChoice returns the choice of at most one of each kind.
func newDeviceChoice(device, group, typ string) deviceChoice {
	c := deviceChoice{Type: typ}
	if device != "" {
		c.Devices = []string{device}
	}
	if group != "" {
		c.Groups = []string{group}
	}
	return c
}

// Device returns the only device, or "".
func (c deviceChoice) Device() string { return cmp.Or(c.Devices...) }

// Group returns the only group, or "".
func (c deviceChoice) Group() string { return cmp.Or(c.Groups...) }

// condition returns the devices and the type as a condition on devices, together with another one that may be empty.
func (c deviceChoice) condition(where string) string {
	var each []string
	for _, d := range records.SplitNames(c.Devices) {
		each = append(each, fmt.Sprintf("type = %q and id = %q", d.Type, d.ID))
	}
	if c.Type != "" {
		each = append(each, fmt.Sprintf("type = %q", c.Type))
	}
	chosen := strings.Join(each, " or ")
	if chosen == "" || where == "" {
		return chosen + where
	}
	return "(" + chosen + ") and (" + where + ")"
}

// takes describes in words which items the field accepts.
func (f deviceField) takes() string {
	var ways []string
	if f.Devices > 0 {
		ways = append(ways, "a device's name")
	}
	if f.Groups > 0 {
		ways = append(ways, "“group NAME”")
	}
	if f.Type {
		ways = append(ways, "“type NAME”")
	}
	if len(ways) == 3 {
		return ways[0] + ", " + ways[1] + " or " + ways[2]
	}
	return strings.Join(ways, " or ")
}

// input returns the field for a form.
func (f deviceField) input(label, value string) input {
	in := input{Name: f.Name, Label: label, Value: value, Max: 20_000, Called: "devices,group,groups,type", Hint: "Enter " + f.takes() + "."}
	several := f.Devices > 1 || f.Groups > 1
	if several {
		in.Hint += " Put commas between several."
	}
	for kind, taken := range map[string]bool{"device": f.Devices > 0, "group": f.Groups > 0, "type": f.Type, "all": f.All, "several": several} {
		if taken {
			in.Proposes = append(in.Proposes, kind)
		}
	}
	slices.Sort(in.Proposes)
	return in
}

// optional is input for a field that may stay empty. The parameter empty says what that means.
func (f deviceField) optional(label, value, empty string) input {
	in := f.input(label, value)
	in.Optional, in.Placeholder = true, empty
	return in
}

func (f deviceField) refuse(format string, args ...any) error {
	return errs.E(errs.Invalid, "%s: %s", f.Name, fmt.Sprintf(format, args...))
}

// A deviceFinder reads and writes the text of device fields. It finds only what its person may see.
type deviceFinder struct {
	service   *devices.Service
	inventory *inventory.Service
	actor     iam.Actor
	org       records.Org
}

func (s *server) deviceFinder(actor iam.Actor, org records.Org) deviceFinder {
	return deviceFinder{s.registry.Devices, s.Inventory, actor, org}
}

// posted reads a form's field. Earlier forms had one field for each kind, and a request may still have those fields.
// The names in stored are accepted as they are, so that a deleted device does not keep its form from being saved.
func (d deviceFinder) posted(r *http.Request, f deviceField, stored deviceChoice) (deviceChoice, error) {
	text := strings.Join(slices.Concat(r.PostForm[f.Name], r.PostForm["pick"]), ",")
	if !r.PostForm.Has(f.Name) && f.Devices > 0 {
		text = cmp.Or(text, posted(r, "device"))
	}
	c, err := d.read(r.Context(), f, text, stored)
	if f.Groups > 0 {
		c.Groups = append(c.Groups, strings.Fields(strings.ReplaceAll(posted(r, "group")+" "+posted(r, "groups"), ",", " "))...)
	}
	if f.Type {
		c.Type = cmp.Or(c.Type, posted(r, "type"))
	}
	return c, err
}

// postedDevices is posted for a form that creates something in its organisation.
func (s *server) postedDevices(r *http.Request, actor iam.Actor, f deviceField) (deviceChoice, error) {
	org, err := s.formOrg(r, actor)
	if err != nil {
		return deviceChoice{}, err
	}
	return s.deviceFinder(actor, org).posted(r, f, deviceChoice{})
}

// namedDevice reads the field of oneDevice, and returns the device as TYPE:ID. It returns "" for an empty field.
func (s *server) namedDevice(r *http.Request, actor iam.Actor, org auth.OrgID, field string) (string, error) {
	c, err := s.deviceFinder(actor, records.Org{ID: org}).read(r.Context(), oneDevice(field), r.FormValue(field), deviceChoice{})
	return c.Device(), err
}

// cutWord returns what follows a word at the beginning of an item.
func cutWord(item, word string) (rest string, found bool) {
	first, rest, _ := strings.Cut(item, " ")
	rest = strings.TrimSpace(rest)
	return rest, rest != "" && strings.EqualFold(first, word)
}

func (d deviceFinder) leavesToHistory(f deviceField) bool {
	return f.Topics && d.org.OwnTopics
}

// read is the parser of all device fields.
func (d deviceFinder) read(ctx context.Context, f deviceField, text string, stored deviceChoice) (c deviceChoice, err error) {
	text = strings.TrimSpace(text)
	if slices.Contains(stored.Devices, text) {
		return deviceChoice{Devices: []string{text}}, nil
	}
	var items, groups, types []string
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(",;\r\n", r) }) {
		item = strings.TrimSpace(item)
		if group, found := cutWord(item, "group"); found {
			groups = append(groups, group)
		} else if typ, found := cutWord(item, "type"); found {
			types = append(types, typ)
		} else if strings.EqualFold(item, allDevices) {
			c.All = true
		} else if item != "" {
			items = append(items, item)
		}
	}
	if d.leavesToHistory(f) && len(items) > 0 && len(groups)+len(types) == 0 {
		return d.deviceOrTopic(ctx, f, text)
	}
	if len(items) > 1 && len(groups)+len(types) == 0 { // a device's name may have a comma
		named, err := d.called(ctx, text)
		if err != nil {
			return c, err
		}
		if len(named) == 1 {
			items = named
		}
	}
	if err := f.checkCounts(len(items), len(groups), len(types), c.All); err != nil {
		return c, err
	}
	c.Type = cmp.Or(types...)
	if c.Groups, err = d.groupIDs(ctx, f, groups); err != nil {
		return c, err
	}
	if c.Devices, err = d.fullNames(ctx, f, items, stored.Devices); err != nil {
		return c, err
	}
	return c, f.checkCounts(len(c.Devices), 0, 0, false)
}

// deviceOrTopic leaves a text to the history, unless it is the name of a device. A topic may have spaces and commas.
func (d deviceFinder) deviceOrTopic(ctx context.Context, f deviceField, text string) (deviceChoice, error) {
	if auth.CheckDeviceID("id", text) == nil {
		return deviceChoice{Devices: []string{text}}, nil
	}
	found, err := d.called(ctx, text)
	if len(found) > 1 {
		return deviceChoice{}, f.ambiguous(text, found)
	}
	return deviceChoice{Devices: []string{cmp.Or(cmp.Or(found...), text)}}, err
}

func (f deviceField) ambiguous(name string, found []string) error {
	return f.refuse("several devices are called %.100q, so write %s", name, strings.Join(found[:min(len(found), 5)], " or "))
}

// called returns the devices to which their owner has given a name.
func (d deviceFinder) called(ctx context.Context, name string) (all []string, err error) {
	q := inventory.Query{Filter: inventory.Filter{Where: "description = " + strconv.Quote(name)}, Page: iam.Page{Limit: maxProposals}}
	found, err := d.inventory.Find(ctx, d.actor, d.org.ID, q)
	if errs.CodeOf(err) == errs.Invalid {
		return nil, nil // no device can have such a name
	}
	for _, row := range found.Rows {
		all = append(all, row.Type+":"+row.ID)
	}
	return all, optional(err)
}

func (f deviceField) checkCounts(devices, groups, types int, all bool) error {
	switch {
	case devices > 0 && f.Devices == 0, groups > 0 && f.Groups == 0, types > 0 && !f.Type, all && !f.All:
		return f.refuse("enter %s", f.takes())
	case all && devices+groups+types > 0, devices > 0 && groups+types > 0:
		return f.refuse("enter either single devices, or a group or a type, or all devices")
	case devices > f.Devices && f.Devices == 1:
		return f.refuse("enter only one device")
	case devices > f.Devices:
		return f.refuse("enter at most %d devices, or put them into a group", f.Devices)
	case groups > f.Groups:
		return f.refuse("enter fewer groups, since the most is %d", f.Groups)
	case types > 1:
		return f.refuse("enter only one type")
	}
	return nil
}

// fullNames returns the devices that items name, as TYPE:ID. An item may also be several ids with spaces between them.
func (d deviceFinder) fullNames(ctx context.Context, f deviceField, items, stored []string) (all []string, err error) {
	words := strings.Fields(strings.Join(items, " "))
	if len(words) == 0 {
		return nil, nil
	}
	if len(words) > maxNamed {
		return nil, f.checkCounts(len(words), 0, 0, false)
	}
	ids := slices.Clone(words)
	for _, word := range words {
		ids = append(ids, records.SplitName(word).ID)
	}
	byID, err := d.service.NamesByID(ctx, d.actor, d.org.ID, ids)
	lookupDenied := errs.CodeOf(err) == errs.Denied
	if err != nil && !lookupDenied {
		return nil, err
	}
	meanings := func(word string) []string { // an id may have colons too, as a MAC address does
		id := records.SplitName(word).ID
		if slices.Contains(byID[id], word) || slices.Contains(stored, word) || lookupDenied && id != "" {
			return []string{word}
		}
		return byID[word]
	}
	searches := 0
	for _, item := range items {
		words := strings.Fields(item)
		unknown := slices.IndexFunc(words, func(word string) bool { return len(meanings(word)) == 0 })
		if unknown < 0 {
			for _, word := range words {
				if len(meanings(word)) > 1 {
					return nil, f.ambiguous(word, meanings(word))
				}
				all = append(all, meanings(word)[0])
			}
			continue
		}
		if searches++; searches > maxSearches {
			return nil, f.refuse("enter at most %d devices by their names, and the others by their ids", maxSearches)
		}
		found, err := d.called(ctx, item)
		switch {
		case err != nil:
			return nil, err
		case len(found) > 1:
			return nil, f.ambiguous(item, found)
		case len(found) == 1:
			all = append(all, found[0])
		case unknown > 0: // it begins as a list of ids
			return nil, f.unknown(words[unknown], lookupDenied)
		default:
			return nil, f.unknown(item, lookupDenied)
		}
	}
	seen := map[string]bool{}
	return slices.DeleteFunc(all, func(name string) bool {
		repeated := seen[name]
		seen[name] = true
		return repeated
	}), nil
}

func (f deviceField) unknown(name string, lookupDenied bool) error {
	switch {
	case lookupDenied:
		return f.refuse("your role cannot look devices up, so write %.100q with its type, as TYPE:ID", name)
	case f.Groups > 0 || f.Type:
		return f.refuse("no device is called %.100q. Enter %s", name, f.takes())
	}
	return f.refuse("no device is called %.100q", name)
}

// groups returns the groups that the person can see. Beyond a page of them, groups have to be given by their ids.
func (d deviceFinder) groups(ctx context.Context) ([]records.Group, error) {
	all, _, err := d.service.Groups(ctx, d.actor, d.org.ID, iam.Page{Limit: iam.MaxLimit})
	return all, optional(err)
}

// groupsCalled returns the id of the group that has this id, or else the ids of all groups that have this name.
func groupsCalled(all []records.Group, name string) (ids []string) {
	for _, g := range all {
		if g.ID == name {
			return []string{name}
		}
		if strings.EqualFold(g.Name, name) {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// groupIDs returns the id for each name. A name that may be an id is passed on unchanged, for the service to check.
func (d deviceFinder) groupIDs(ctx context.Context, f deviceField, names []string) (ids []string, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	all, err := d.groups(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		found := groupsCalled(all, name)
		switch {
		case len(found) > 1:
			return nil, f.refuse("several groups are called %.100q, so write group %s", name, strings.Join(found, " or group "))
		case len(found) == 0 && auth.CheckDeviceID("group", name) != nil:
			return nil, f.refuse("no group is called %.100q", name)
		}
		ids = append(ids, cmp.Or(cmp.Or(found...), name))
	}
	return ids, nil
}

// groupItem writes a group by its name, if that name is parsed back to the same group.
func groupItem(all []records.Group, id string) string {
	for _, g := range all {
		readable := g.Name != "" && g.Name == strings.TrimSpace(g.Name) && !strings.ContainsAny(g.Name, ",;")
		if g.ID == id && readable && slices.Equal(groupsCalled(all, g.Name), []string{id}) {
			return "group " + g.Name
		}
	}
	return "group " + id
}

// deviceItems writes each device without its type, if that is parsed back to the same device.
func (d deviceFinder) deviceItems(ctx context.Context, names []string) []string {
	var ids []string
	for _, name := range records.SplitNames(names) {
		ids = append(ids, name.ID)
	}
	byID, _ := d.service.NamesByID(ctx, d.actor, d.org.ID, ids) // the full names work too
	items := slices.Clone(names)
	for i, id := range ids {
		if slices.Equal(byID[id], names[i:i+1]) && !strings.Contains(id, ":") {
			items[i] = id
		}
	}
	return items
}

// text is the inverse of read.
func (d deviceFinder) text(ctx context.Context, f deviceField, c deviceChoice) string {
	items := slices.Clone(c.Devices)
	if len(items) > 0 && !d.leavesToHistory(f) {
		items = d.deviceItems(ctx, items)
	}
	if len(c.Groups) > 0 {
		all, _ := d.groups(ctx) // their ids work too
		for _, id := range c.Groups {
			items = append(items, groupItem(all, id))
		}
	}
	if c.Type != "" {
		items = append(items, "type "+c.Type)
	}
	return strings.Join(items, ", ")
}

// proposeDevices answers with the items that contain the text "find", of the kinds that a field takes.
func (s *server) proposeDevices(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	ctx, finder, find := r.Context(), s.deviceFinder(actor, f.Org), posted(r, "find")
	kinds := strings.Fields(cmp.Or(posted(r, "kinds"), "device"))
	all := []choice{}
	add := func(kind string, items []choice) {
		items = slices.DeleteFunc(items, func(c choice) bool { return !strings.Contains(strings.ToLower(c.Value), strings.ToLower(find)) })
		if slices.Contains(kinds, kind) {
			all = append(all, items[:min(len(items), maxProposals)]...)
		}
	}
	add("all", []choice{{Value: allDevices}})
	groups, err := finder.groups(ctx)
	if err != nil {
		return err
	}
	var items []choice
	for _, g := range groups {
		items = append(items, choice{Value: groupItem(groups, g.ID)})
	}
	add("group", items)
	types, err := s.typeChoices(r, actor, f)
	if err != nil {
		return err
	}
	for i, t := range types {
		types[i] = choice{Value: "type " + t.Value}
	}
	add("type", types)
	if slices.Contains(kinds, "device") {
		found, err := s.Inventory.Find(ctx, actor, f.Org.ID, inventory.Query{Filter: inventory.Filter{Search: find}, Page: iam.Page{Limit: maxProposals}})
		if optional(err) != nil && errs.CodeOf(err) != errs.Invalid {
			return err
		}
		var names []string
		for _, d := range found.Rows {
			names = append(names, d.Type+":"+d.ID)
		}
		for i, item := range finder.deviceItems(ctx, names) {
			all = append(all, choice{item, cmp.Or(safetext.Ellipsis(found.Rows[i].Info.Description, 60), found.Rows[i].Type)})
		}
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(all)
}
