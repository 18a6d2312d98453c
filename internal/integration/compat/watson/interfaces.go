package watson

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

// places are where the parts of configurations are, as drafts below /draft.
var places = map[twin.Kind]string{
	twin.Schema: "/schemas", twin.EventType: "/event/types", twin.Physical: "/physicalinterfaces", twin.Logical: "/logicalinterfaces", twin.Rule: "/rules",
}

// interfaceRoutes are those of what interfaces are made of. Active ones can be seen only.
func (s *server) interfaceRoutes() []compat.Route {
	const (
		schema  = "/schemas/{id}/content"
		events  = "/physicalinterfaces/{id}/events"
		rules   = "/logicalinterfaces/{parent}/rules"
		logical = "/logicalinterfaces/{id}"
	)
	read := func(path string, do func(context.Context, *compat.Call) (any, error)) compat.Route {
		return compat.Route{Method: "GET", Path: path, Needs: rbac.TypeRead, Status: 200, Do: do}
	}
	write := func(method, path string, status int, do func(context.Context, *compat.Call) (any, error)) compat.Route {
		return compat.Route{Method: method, Path: path, Needs: rbac.TypeWrite, Status: status, Do: do}
	}
	all := []compat.Route{
		write("POST", "/draft/schemas", 201, s.createSchema),
		write("PUT", "/draft"+schema, 204, s.updateSchemaContent),
		write("POST", "/draft"+events, 201, s.addEvent),
		write("DELETE", "/draft"+events+"/{event}", 204, s.removeEvent),
		write("POST", "/draft"+rules, 201, s.createItem(twin.Rule)),
		write("PUT", "/draft"+rules+"/{id}", 200, s.updateItem(twin.Rule)),
		write("DELETE", "/draft"+rules+"/{id}", 204, s.deleteItem(twin.Rule)),
		write("PATCH", "/draft"+logical, 200, s.patchDraft),
		write("PATCH", logical, 202, s.patchActive),
	}
	for kind, path := range places {
		for _, active := range []bool{false, true} {
			at := path
			if !active {
				at = "/draft" + path
			}
			all = append(all, read(at, s.listItems(kind, active)))
			if kind != twin.Rule {
				all = append(all, read(at+"/{id}", s.getItem(kind, active)))
			}
		}
		if kind == twin.Rule {
			continue
		}
		if kind != twin.Schema {
			all = append(all, write("POST", "/draft"+path, 201, s.createItem(kind)))
		}
		all = append(all, write("PUT", "/draft"+path+"/{id}", 200, s.updateItem(kind)), write("DELETE", "/draft"+path+"/{id}", 204, s.deleteItem(kind)))
	}
	for at, active := range map[string]bool{"/draft": false, "": true} {
		all = append(all, read(at+schema, s.schemaContent(active)), read(at+events, s.listEvents(active)), read(at+events+"/{event}", s.getEvent(active)),
			read(at+rules, s.listItems(twin.Rule, active)), read(at+rules+"/{id}", s.getItem(twin.Rule, active)))
	}
	return all
}

// made is what all parts have in common.
type made struct {
	ID          string    `json:"id,omitempty"`
	Name        string    `json:"name,omitempty"`
	Description *string   `json:"description,omitempty"`
	Version     string    `json:"version"`
	Created     time.Time `json:"created"`
	CreatedBy   string    `json:"createdBy"`
	Updated     time.Time `json:"updated"`
	UpdatedBy   string    `json:"updatedBy"`
}

func version(active bool) string {
	if active {
		return "active"
	}
	return "draft"
}

func madeOf(m twin.Made, active bool) made {
	return made{Version: version(active), Created: utc(m.Created), CreatedBy: m.CreatedBy, Updated: utc(m.Updated), UpdatedBy: m.UpdatedBy}
}

// An item is any part. Those that its kind has not are absent.
type item struct {
	made
	SchemaType  string            `json:"schemaType,omitempty"`
	File        string            `json:"schemaFileName,omitempty"`
	ContentType string            `json:"contentType,omitempty"`
	Schema      string            `json:"schemaId,omitempty"`
	Alias       *string           `json:"alias,omitempty"`
	Logical     string            `json:"logicalInterfaceId,omitempty"`
	Condition   string            `json:"condition,omitempty"`
	When        *twin.When        `json:"notificationStrategy,omitempty"`
	Refs        map[string]string `json:"refs,omitempty"`
}

func itemOf(k twin.Kind, i twin.Item, active bool) item {
	from := base
	if !active {
		from += "/draft"
	}
	out := item{made: madeOf(i.Made, active), Schema: i.Schema, Logical: i.Interface, Condition: i.Condition}
	out.ID, out.Name, out.Description = i.ID, i.Name, &i.Description
	at := from + places[k] + "/" + i.ID
	switch k {
	case twin.Schema:
		out.SchemaType, out.File, out.ContentType = "json-schema", i.File, "application/json"
		out.Refs = map[string]string{"content": at + "/content"}
	case twin.EventType:
		out.Refs = map[string]string{"schema": from + "/schemas/" + i.Schema}
	case twin.Logical:
		out.Alias = &i.Alias // the Python SDK reads it even if there is none
		out.Refs = map[string]string{"schema": from + "/schemas/" + i.Schema, "rules": at + "/rules"}
	case twin.Physical:
		out.Refs = map[string]string{"events": at + "/events"}
	case twin.Rule:
		li := from + "/logicalinterfaces/" + i.Interface
		out.When, out.Refs = &i.When, map[string]string{"logicalInterface": li, "self": li + "/rules/" + i.ID}
	}
	return out
}

// itemOrders are the orders in which lists of parts can be asked for, besides that of
// their ids.
var itemOrders = map[string]func(twin.Item) string{
	"name":        func(i twin.Item) string { return i.Name },
	"description": func(i twin.Item) string { return i.Description },
	"created":     func(i twin.Item) string { return i.Created.UTC().Format(sortable) },
	"updated":     func(i twin.Item) string { return i.Updated.UTC().Format(sortable) },
}

// sortable is a format of times in which the earlier comes first.
const sortable = "2006-01-02T15:04:05.000000"

// listItems lists a page of parts. Rules come as a plain list, unless those of all interfaces are asked for with _limit, as the Python SDK does.
func (s *server) listItems(k twin.Kind, active bool) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		sorts := []string{"id"}
		for name := range itemOrders {
			sorts = append(sorts, name, "-"+name)
		}
		p, err := pageOf(c, sorts, "name", "schemaId")
		if err != nil {
			return nil, err
		}
		q := twin.Query{Active: active, Name: c.Query("name"), Parent: c.Path("parent"), After: p.After, Limit: first(p.Limit, usualPage) + 1}
		sorted := c.Query("_sort") != "" && c.Query("_sort") != "id" || c.Query("schemaId") != ""
		plain := k == twin.Rule && (q.Parent != "" || c.Query("_limit") == "")
		if plain || sorted {
			q.After, q.Limit = "", twin.MaxItems
		}
		if q.Parent != "" {
			if _, err := s.Twin.Item(ctx, c.Actor, c.Org, twin.Logical, q.Parent, active); err != nil {
				return nil, err
			}
		}
		all, err := s.Twin.Items(ctx, c.Actor, c.Org, k, q)
		if err != nil {
			return nil, err
		}
		convert := func(i twin.Item) item { return itemOf(k, i, active) }
		if plain {
			out := make([]item, len(all))
			for i, x := range all {
				out[i] = convert(x)
			}
			return out, nil
		}
		if sorted {
			if id := c.Query("schemaId"); id != "" {
				all = slices.DeleteFunc(all, func(i twin.Item) bool { return i.Schema != id })
			}
			return sortedPage(c, p, all, convert, itemOrders)
		}
		next := ""
		if len(all) == q.Limit {
			all = all[:len(all)-1]
			next = all[len(all)-1].ID
		}
		return newList(p, all, next, convert, func() (int64, error) { return s.Twin.Count(ctx, c.Actor, c.Org, k, q) })
	}
}

// find returns the part that the path names. A rule is one of its interface only.
func (s *server) find(ctx context.Context, c *compat.Call, k twin.Kind, active bool) (twin.Item, error) {
	i, err := s.Twin.Item(ctx, c.Actor, c.Org, k, c.Path("id"), active)
	if err == nil && k == twin.Rule && i.Interface != c.Path("parent") {
		err = errs.E(errs.NotFound, "the logical interface has no such rule")
	}
	return i, err
}

func (s *server) getItem(k twin.Kind, active bool) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		i, err := s.find(ctx, c, k, active)
		if err != nil {
			return nil, err
		}
		return itemOf(k, i, active), nil
	}
}

// An itemChange is what a part is made from, and changed by. What is absent or null
// stays as it is.
type itemChange struct {
	Name        *string    `json:"name"`
	Description *string    `json:"description"`
	Schema      *string    `json:"schemaId"`
	Alias       *string    `json:"alias"`
	Condition   *string    `json:"condition"`
	When        *twin.When `json:"notificationStrategy"`
}

func (x itemChange) apply(k twin.Kind, i *twin.Item) {
	set := func(to *string, from *string, has bool) {
		if from != nil && has {
			*to = *from
		}
	}
	set(&i.Name, x.Name, true)
	set(&i.Description, x.Description, true)
	set(&i.Schema, x.Schema, k == twin.EventType || k == twin.Logical)
	set(&i.Alias, x.Alias, k == twin.Logical)
	set(&i.Condition, x.Condition, k == twin.Rule)
	if x.When != nil && k == twin.Rule {
		i.When = *x.When
	}
}

func (s *server) createItem(k twin.Kind) func(context.Context, *compat.Call) (any, error) {
	return withBody(func(ctx context.Context, c *compat.Call, in itemChange) (any, error) {
		i := twin.Item{Interface: c.Path("parent")}
		in.apply(k, &i)
		i, err := s.Twin.Create(ctx, c.Actor, c.Org, k, i)
		if err != nil {
			return nil, err
		}
		return itemOf(k, i, false), nil
	})
}

func (s *server) updateItem(k twin.Kind) func(context.Context, *compat.Call) (any, error) {
	return withBody(func(ctx context.Context, c *compat.Call, in itemChange) (any, error) {
		if _, err := s.find(ctx, c, k, false); err != nil {
			return nil, err
		}
		i, err := s.Twin.Update(ctx, c.Actor, c.Org, k, c.Path("id"), func(i *twin.Item) error {
			in.apply(k, i)
			return nil
		})
		if err != nil {
			return nil, err
		}
		return itemOf(k, i, false), nil
	})
}

func (s *server) deleteItem(k twin.Kind) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		if _, err := s.find(ctx, c, k, false); err != nil {
			return nil, err
		}
		return nil, s.Twin.Delete(ctx, c.Actor, c.Org, k, c.Path("id"))
	}
}

// foreign refuses forms that the page of another site has a browser send.
var foreign = http.NewCrossOriginProtection()

// readSchema reads a form with a file, as schemas are sent.
func readSchema(c *compat.Call) (i twin.Item, err error) {
	if err := foreign.Check(c.Request); err != nil {
		return i, errs.Wrap(errs.Denied, err, "a page of another site may not send this")
	}
	form, err := c.Request.MultipartReader()
	if err != nil {
		return i, errs.Wrap(errs.Invalid, err, "the body must be multipart/form-data with a file schemaFile")
	}
	for {
		part, err := form.NextPart()
		if errors.Is(err, io.EOF) {
			break
		}
		var value []byte
		if err == nil {
			value, err = io.ReadAll(part) // as much as a body may have
		}
		if err != nil {
			return i, errs.Wrap(errs.Invalid, err, "the form cannot be read; it may be too large")
		}
		switch part.FormName() {
		case "schemaFile":
			i.Content, i.File = string(value), part.FileName()
		case "name":
			i.Name = string(value)
		case "description":
			i.Description = string(value)
		case "schemaType":
			if string(value) != "json-schema" {
				return i, errs.E(errs.Invalid, "schemaType must be json-schema")
			}
		}
	}
	if i.Content == "" {
		return i, errs.E(errs.Invalid, "schemaFile is missing")
	}
	return i, nil
}

func (s *server) createSchema(ctx context.Context, c *compat.Call) (any, error) {
	i, err := readSchema(c)
	if err != nil {
		return nil, err
	}
	if i.Name == "" {
		i.Name = i.File
	}
	if i, err = s.Twin.Create(ctx, c.Actor, c.Org, twin.Schema, i); err != nil {
		return nil, err
	}
	return itemOf(twin.Schema, i, false), nil
}

func (s *server) updateSchemaContent(ctx context.Context, c *compat.Call) (any, error) {
	in, err := readSchema(c)
	if err != nil {
		return nil, err
	}
	_, err = s.Twin.Update(ctx, c.Actor, c.Org, twin.Schema, c.Path("id"), func(i *twin.Item) error {
		i.Content = in.Content
		if in.File != "" {
			i.File = in.File
		}
		return nil
	})
	return nil, err
}

func (s *server) schemaContent(active bool) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		i, err := s.find(ctx, c, twin.Schema, active)
		return json.RawMessage(i.Content), err
	}
}

func (s *server) listEvents(active bool) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		i, err := s.find(ctx, c, twin.Physical, active)
		return append([]twin.Event{}, i.Events...), err
	}
}

func (s *server) getEvent(active bool) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		i, err := s.find(ctx, c, twin.Physical, active)
		if err != nil {
			return nil, err
		}
		at := eventAt(i, c.Path("event"))
		if at < 0 {
			return nil, noEvent
		}
		return i.Events[at], nil
	}
}
