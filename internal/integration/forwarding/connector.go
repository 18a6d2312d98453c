package forwarding

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/zones"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/integration/route/httpsend"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Remote is a service elsewhere that takes messages: an address and who one is there.
type Remote struct {
	Item
	Kind        string      `json:"kind,omitempty"` // Webhook if it is empty
	Credentials Credentials `json:"-"`
}

// The kinds of services.
const (
	Webhook  = "webhook"  // takes messages as documents in one request
	Cloudant = "cloudant" // or CouchDB, whose API it has: keeps them in databases by day, week or month
)

// KindOf returns the kind of a service by what is stored, which is empty for the first.
func KindOf(stored string) string {
	if stored == "" {
		return Webhook
	}
	return stored
}

// Credentials say where a Remote is, and who one is there.
type Credentials struct {
	URL      string `json:"url"`
	Username string `json:"username,omitempty"`
	Password string `json:"password,omitempty"`
	Token    string `json:"token,omitempty"` // sent as a bearer token, in the place of the others
	CA       string `json:"ca,omitempty"`    // PEM certificates that verify Kafka or PostgreSQL
}

// String implements fmt.Stringer: it is not written anywhere.
func (Credentials) String() string { return "[secret]" }

func (r *Remote) reset()                 { *r = Remote{} }
func (r *Remote) kind() string           { return aService }
func (r *Remote) parent() string         { return "" }
func (r *Remote) enabled() bool          { return false }
func (r *Remote) address() string        { return r.Credentials.URL }
func (r *Remote) secrets() any           { return &r.Credentials }
func (r *Remote) detail() map[string]any { return map[string]any{"name": r.Name, "host": r.Host()} }

// Host returns the host of r, which is no secret as the rest of its address may be.
func (r *Remote) Host() string {
	u, _ := url.Parse(r.Credentials.URL) // it was checked
	return hostOf(u)
}

func (r *Remote) check(s *Service) error {
	if err := r.checkItem(); err != nil {
		return err
	}
	c := r.Credentials
	if !safetext.IsMultiline(c.Username, 256) || !safetext.IsMultiline(c.Password, 1024) || !safetext.IsMultiline(c.Token, 8000) || strings.ContainsAny(c.Token, "\n\t ") {
		return errs.E(errs.Invalid, "user name, password or token have control characters, or are too long")
	}
	if r.Kind == Cloudant && (c.Username == "" || c.Password == "") {
		return errs.E(errs.Invalid, "a Cloudant service needs username and password")
	}
	if isTransactional(r.Kind) {
		return r.checkTransactional(s)
	}
	return s.CheckURL(c.URL)
}

// A Connector brings messages to destinations of a Remote.
type Connector struct {
	Item
	Service      string        `json:"serviceId"`
	Kind         string        `json:"kind,omitempty"`     // of the service
	Timezone     string        `json:"timezone,omitempty"` // in which days begin
	Schema       string        `json:"schema,omitempty"`   // of its tables in PostgreSQL
	Enabled      bool          `json:"enabled"`
	Destinations []Destination `json:"destinations,omitempty"`
	Rules        []Rule        `json:"rules,omitempty"`

	// Where it runs:
	org    string
	remote Remote
}

// A Destination is a part of a Remote: what is behind its address.
type Destination struct {
	Name string `json:"name"`
	Path string `json:"path,omitempty"` // of a Webhook

	Bucket string `json:"bucket,omitempty"` // of Cloudant, for how long there is one database: DAY, WEEK or MONTH

	Partitions int      `json:"partitions,omitempty"` // of a topic that EventStreams has to create
	Columns    []Column `json:"columns,omitempty"`    // of Postgres
}

// A Rule says what goes to a destination: the events of devices, or states.
type Rule struct {
	Item
	Enabled     bool   `json:"enabled"`
	Destination string `json:"destinationName"`
	States      bool   `json:"states,omitempty"`
	Type        string `json:"deviceType,omitempty"` // of events; "*": any
	Event       string `json:"eventId,omitempty"`
	Interface   string `json:"logicalInterfaceId,omitempty"` // of states

	Columns map[string]string `json:"columnMappings,omitempty"` // for Postgres: an expression on $event for each column
}

func (c *Connector) reset()          { *c = Connector{} }
func (c *Connector) kind() string    { return aConnector }
func (c *Connector) parent() string  { return c.Service }
func (c *Connector) address() string { return c.Service }
func (c *Connector) secrets() any    { return new(struct{}) }
func (c *Connector) enabled() bool {
	return c.Enabled && slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Enabled })
}

func (c *Connector) detail() map[string]any {
	d := map[string]any{"name": c.Name, "service": c.Service, "enabled": c.Enabled}
	for _, r := range c.Rules {
		d["rule "+r.Name] = strings.Join(r.filters(), " ") + " to " + r.Destination
	}
	return d
}

func (c *Connector) destination(name string) int {
	return slices.IndexFunc(c.Destinations, func(d Destination) bool { return d.Name == name })
}

func (c *Connector) check(*Service) error {
	if err := c.checkItem(); err != nil {
		return err
	}
	if _, err := zones.Load(c.Timezone); err != nil {
		return errs.E(errs.Invalid, "timezone must be a name such as Europe/Berlin")
	}
	if c.Service == "" {
		return errs.E(errs.Invalid, "serviceId must name a service")
	}
	if len(c.Destinations) > maxWithin || len(c.Rules) > maxWithin {
		return errs.E(errs.Exhausted, "a connector can have %d destinations and %[1]d rules", maxWithin)
	}
	for i, d := range c.Destinations {
		if err := auth.CheckName("name", d.Name); err != nil {
			return err
		}
		if c.destination(d.Name) != i {
			return errs.E(errs.Conflict, "destination %q exists", d.Name)
		}
		if c.Kind == Cloudant && !slices.Contains([]string{"DAY", "WEEK", "MONTH"}, d.Bucket) {
			return errs.E(errs.Invalid, "bucketInterval must be DAY, WEEK or MONTH")
		}
		if u, err := url.Parse(d.Path); err != nil || len(d.Path) > 500 || d.Path != "" && (d.Path[0] != '/' || u.Host != "" || u.Fragment != "") {
			return errs.E(errs.Invalid, "the path of a destination must begin with a slash")
		}
	}
	for i := range c.Rules {
		if err := c.Rules[i].check(c); err != nil {
			return err
		}
	}
	if isTransactional(c.Kind) {
		return c.checkTransactional()
	}
	return nil
}

func (r *Rule) check(c *Connector) error {
	if err := r.checkItem(); err != nil {
		return err
	}
	if c.destination(r.Destination) < 0 {
		return errs.E(errs.Invalid, "the connector has no destination %q", r.Destination[:min(len(r.Destination), 100)])
	}
	if r.States {
		r.Type, r.Event = "", ""
		return anyOr("logicalInterfaceId", &r.Interface)
	}
	r.Interface = ""
	if err := anyOr("deviceType", &r.Type); err != nil {
		return err
	}
	if r.Event == "" {
		r.Event = "*"
	}
	if !safetext.IsMultiline(r.Event, 200) || strings.ContainsAny(r.Event, "/+#") {
		return errs.E(errs.Invalid, "eventId must be an event name as used in topics, or *")
	}
	return nil
}

func (r *Rule) filters() []string {
	if r.States {
		return []string{"iot-2/type/+/id/+/intf/" + level(r.Interface) + "/evt/state", "iot-2/thing/type/+/id/+/intf/" + level(r.Interface) + "/evt/state"}
	}
	return []string{"iot-2/type/" + level(r.Type) + "/id/+/evt/" + level(r.Event) + "/fmt/+"}
}

func (c *Connector) filters() (all []string) {
	for _, r := range c.Rules {
		if r.Enabled {
			all = append(all, r.filters()...)
		}
	}
	return all
}

// A document is one message as a destination gets it.
type document struct {
	ID        string          `json:"id"` // the same when it comes again
	Time      time.Time       `json:"timestamp"`
	Type      string          `json:"deviceType,omitempty"`
	Device    string          `json:"deviceId,omitempty"`
	Event     string          `json:"eventType,omitempty"`
	Format    string          `json:"format,omitempty"`
	ThingType string          `json:"thingType,omitempty"`
	Thing     string          `json:"thingId,omitempty"`
	Interface string          `json:"logicalInterfaceId,omitempty"`
	Data      json.RawMessage `json:"data"` // what is not JSON is a string in base64
}

// read makes a document of a message, by its topic.
func (m message) read() (d document, ok bool) {
	d = document{ID: m.id, Time: m.at, Data: m.payload}
	l := strings.Split(m.topic, "/")
	switch {
	case len(l) == 9 && l[5] == "evt": // iot-2/type/T/id/D/evt/E/fmt/F
		d.Type, d.Device, d.Event, d.Format = l[2], l[4], l[6], l[8]
	case len(l) == 9 && l[5] == "intf": // iot-2/type/T/id/D/intf/I/evt/state
		d.Type, d.Device, d.Interface = l[2], l[4], l[6]
	case len(l) == 10 && l[6] == "intf": // iot-2/thing/type/T/id/D/intf/I/evt/state
		d.ThingType, d.Thing, d.Interface = l[3], l[5], l[7]
	default:
		return d, false
	}
	if !json.Valid(m.payload) {
		b, _ := json.Marshal(base64.StdEncoding.EncodeToString(m.payload)) // strings always marshal
		d.Data = b
	}
	return d, true
}

func (r *Rule) takes(d document) bool {
	is := func(want, got string) bool { return want == "*" || want == got }
	switch {
	case !r.Enabled || r.States != (d.Interface != ""):
		return false
	case r.States && r.Interface == "*":
		return len(d.Interface) == 24 // and not a second time under the interface's other name
	case r.States:
		return r.Interface == d.Interface
	}
	return is(r.Type, d.Type) && is(r.Event, d.Event)
}

// plan returns a request for each destination that gets some of the messages.
func (c *Connector) plan(all []message) iter.Seq2[httpsend.Request, error] {
	return func(yield func(httpsend.Request, error) bool) {
		for _, to := range c.Destinations {
			requests, err := c.planFor(to, all)
			if err != nil && !yield(requestFor(all), err) {
				return
			}
			for _, r := range requests {
				if !yield(r, nil) {
					return
				}
			}
		}
	}
}

// requestFor returns a request that only names messages, for an error that concerns them all.
func requestFor(all []message) (r httpsend.Request) {
	for _, m := range all {
		r.Parts = append(r.Parts, httpsend.Part{ID: m.id})
	}
	return r
}

// planFor returns the requests for one destination.
func (c *Connector) planFor(to Destination, all []message) (requests []httpsend.Request, err error) {
	var some []document
	for _, m := range all {
		d, ok := m.read()
		if ok && slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Destination == to.Name && r.takes(d) }) {
			some = append(some, d)
		}
	}
	if len(some) == 0 {
		return nil, nil
	}
	if c.Kind == Cloudant {
		return c.keep(to, some)
	}
	var parts []httpsend.Part
	for _, d := range some {
		body, err := json.Marshal(d)
		if err != nil {
			return nil, errs.While("encode document", err)
		}
		parts = append(parts, httpsend.Part{ID: d.ID, JSON: body})
	}
	name, _ := json.Marshal(to.Name) // a string always encodes
	r := safehttp.Request{Method: http.MethodPost, URL: to.at(c.remote.Credentials.URL), Header: http.Header{"Content-Type": {"application/json"}}}
	if x := c.remote.Credentials; x.Token != "" {
		r.Header.Set("Authorization", "Bearer "+x.Token)
	} else if x.Username != "" || x.Password != "" {
		r.Header.Set("Authorization", httpsend.Basic(x.Username, x.Password))
	}
	requests = append(requests, httpsend.Request{Request: r, Head: `{"destination":` + string(name) + `,"messages":`}.With(parts...))
	return requests, nil
}

// at returns the address of d behind that of its service, whose query stays: many have
// the key there.
func (d Destination) at(service string) string {
	u, err := url.Parse(service)
	behind, e := url.Parse(d.Path)
	if err != nil || e != nil {
		return service // both were checked
	}
	u.Path, u.RawPath = strings.TrimSuffix(u.Path, "/")+behind.Path, ""
	if u.RawQuery != "" && behind.RawQuery != "" {
		u.RawQuery += "&"
	}
	u.RawQuery += behind.RawQuery
	return u.String()
}

// CreateRemote makes a service known.
func (s *Service) CreateRemote(ctx context.Context, a iam.Actor, org auth.OrgID, x Remote) (Remote, error) {
	err := s.create(ctx, a, org, &x)
	return x, err
}

// UpdateRemote changes a service as change says.
func (s *Service) UpdateRemote(ctx context.Context, a iam.Actor, org auth.OrgID, id string, change func(*Remote)) (x Remote, err error) {
	err = s.update(ctx, a, org, id, &x, func() error { change(&x); return nil })
	return x, err
}

// DeleteRemote forgets a service that no connector uses.
func (s *Service) DeleteRemote(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	return s.remove(ctx, a, org, id, new(Remote))
}

// Remotes returns the services of an organisation by id.
func (s *Service) Remotes(ctx context.Context, a iam.Actor, org auth.OrgID) ([]*Remote, error) {
	return list(ctx, s, a, org, func() *Remote { return new(Remote) })
}

// Remote returns one service.
func (s *Service) Remote(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (x Remote, err error) {
	err = s.see(ctx, a, org, func(ctx context.Context, tx work) error { return read(ctx, tx, id, &x) })
	return x, err
}

// CreateConnector makes a connector, which is of the kind of its service from then on.
func (s *Service) CreateConnector(ctx context.Context, a iam.Actor, org auth.OrgID, x Connector) (Connector, error) {
	r, err := s.Remote(ctx, a, org, x.Service)
	if errs.CodeOf(err) == errs.NotFound && err != nil {
		err = errs.E(errs.Invalid, "there is no service %q", x.Service[:min(len(x.Service), 100)])
	}
	if err == nil && x.Kind != "" && x.Kind != KindOf(r.Kind) {
		err = errs.E(errs.Invalid, "the type must be %s, to match the service", KindOf(r.Kind))
	}
	if err == nil {
		x.Kind = r.Kind
		err = s.create(ctx, a, org, &x)
	}
	return x, err
}

// UpdateConnector changes a connector as change says.
func (s *Service) UpdateConnector(ctx context.Context, a iam.Actor, org auth.OrgID, id string, change func(*Connector) error) (x Connector, err error) {
	services, err := s.Remotes(ctx, a, org)
	if errs.CodeOf(err) == errs.Unavailable {
		return x, err
	}
	err = s.update(ctx, a, org, id, &x, func() error {
		before := x.Service
		if err := change(&x); err != nil || x.Service == before {
			return err
		}
		i := slices.IndexFunc(services, func(r *Remote) bool { return r.ID == x.Service })
		if i >= 0 && services[i].Kind != x.Kind && (isTransactional(x.Kind) || isTransactional(services[i].Kind)) {
			return errs.E(errs.Invalid, "serviceId must name a service of the type %s", KindOf(x.Kind))
		}
		return nil
	})
	return x, err
}

// DeleteConnector deletes a connector, with its destinations and rules.
func (s *Service) DeleteConnector(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	return s.remove(ctx, a, org, id, new(Connector))
}

// Connectors returns the connectors of an organisation by id.
func (s *Service) Connectors(ctx context.Context, a iam.Actor, org auth.OrgID) ([]*Connector, error) {
	return list(ctx, s, a, org, func() *Connector { return new(Connector) })
}

// Connector returns one connector.
func (s *Service) Connector(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (x Connector, err error) {
	err = s.see(ctx, a, org, func(ctx context.Context, tx work) error { return read(ctx, tx, id, &x) })
	return x, err
}

// NewRule gives r an id, for who adds it to a connector.
func (s *Service) NewRule(a iam.Actor, r Rule) Rule {
	r.ID = newID(s.now())
	r.by(a, s.now())
	return r
}

// ChangedRule notes who has changed r.
func (s *Service) ChangedRule(a iam.Actor, r *Rule) { r.by(a, s.now()) }
