package console

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// A routeKind is a destination, with the names of its fields.
type routeKind struct {
	Name        string // with which its addresses begin
	Words       string
	example     string
	usual, rare string
}

const (
	fromKafka    = "from-kafka"
	kafkaExample = "kafka://kafka.example.com:9093/telemetry"
	kafkaSignIn  = "sasl token_url scope extensions certificate key"
)

var routeKinds = []routeKind{
	{"postgres", "PostgreSQL", "postgres://db.example.com:5432/plant", "username password table", "layout ca"},
	{"kafka", "Kafka", kafkaExample, "username password", "ca " + kafkaSignIn + " delivery"},
	{"influxdb", "InfluxDB", "influxdb2://influx.example.com/bucket?org=acme", "username password table", "ca fields"},
	{"s3", "S3", "s3://bucket/folder", "username password layout", "region ca"},
	{"https", "A web service", "https://example.com/in", "username password", "ca batch_size"},
	{"topic", "Another topic", "", "", ""},
	{fromKafka, "A topic, from Kafka", "", "username password ca", kafkaSignIn},
}

// kindOfRoute returns the kind that a request has chosen, or else that of the route. It may be the zero kind.
func kindOfRoute(r *http.Request, spec route.Spec) routeKind {
	name := strings.ToLower(cmp.Or(r.FormValue("kind"), spec.To))
	if strings.Contains(spec.From, "://") {
		name = fromKafka
	}
	for _, k := range routeKinds {
		if strings.HasPrefix(name, k.Name) {
			return k
		}
	}
	return routeKind{}
}

// routedDevices is the field for the devices whose events a route takes. A route stores them as a filter and a condition.
var routedDevices = deviceField{Name: "devices", Devices: 50, Type: true}

// A routeForm is the form that creates or changes a route, with the result of its preview.
type routeForm struct {
	Kind       routeKind
	Source     *input // chooses what a new route takes; nil: From says it
	Devices    input  // belongs to Source
	From       input
	Main, More []input
	Tested     string // what the test of the connection has found
	Previewed  bool
	Trials     []route.Trial
}

func newRouteForm(r *http.Request, page frame, spec route.Spec) (f routeForm) {
	f.Kind = kindOfRoute(r, spec)
	topic := "topic:alerts/all"
	if !page.Org.OwnTopics {
		topic = "topic:iot-2/type/siren/id/hall/cmd/sound/fmt/json"
	}
	f.From = input{Name: "from", Label: "Topic filter", Value: spec.From, Max: 2000, Example: page.exampleFilter()}
	if f.Kind.Name == fromKafka {
		f.From.Label, f.From.Example = "Kafka's topic", kafkaExample
	}
	f.Main = []input{{Name: "to", Label: "Address", Called: "URL", Value: spec.To, Max: 2000, Example: cmp.Or(f.Kind.example, topic)}}
	f.More = []input{
		{Name: "where", Label: "Condition", Value: spec.Where, Max: 4096, Optional: true,
			Hint: "Only messages that match this JSONata expression are sent", Example: "celsius > 80"},
		{Name: "transform", Label: "New payload", Value: spec.Transform, Type: "area", Rows: 2, Optional: true,
			Hint: "This JSONata expression makes the payload that is sent", Example: `{"hot": celsius}`},
	}
	for _, in := range routeOptions(spec) {
		if slices.Contains(strings.Fields(f.Kind.usual), in.Name) {
			f.Main = append(f.Main, in)
		} else if slices.Contains(strings.Fields(f.Kind.rare), in.Name) || in.Value != "" {
			f.More = append(f.More, in)
		}
	}
	if spec.From == "" && f.Kind.Name != "" && f.Kind.Name != fromKafka {
		f.From.Optional = true // it may be hidden
		f.Source = routeSources(r, page)
		f.Devices = routedDevices.input("Devices", posted(r, routedDevices.Name))
		f.Devices.Optional = true
	}
	f.From, f.Main, f.More = refill(r, f.From)[0], refill(r, f.Main...), refill(r, folded(f.More...)...)
	return f
}

// exampleFilter returns a topic filter that the organisation has.
func (f frame) exampleFilter() string {
	if !f.Org.OwnTopics {
		return "iot-2/type/+/id/+/evt/+/fmt/+"
	}
	return "site/#"
}

// routeSources returns the choice of what a new route takes.
func routeSources(r *http.Request, page frame) *input {
	in := &input{Name: "source", Label: "Send", Value: posted(r, "source")}
	if len(page.topics.UsualEventFilters("+")) == 1 {
		in.Choices = append(in.Choices, choice{"events", "The events of all devices"})
	}
	if page.topics.HasDevices() {
		in.Choices = append(in.Choices, choice{"picked", "The events of some devices, or of a type"})
	}
	in.Choices = append(in.Choices, choice{"all", "All messages"}, choice{"filter", "The messages of a topic filter"})
	return in
}

// postedSource returns the filter and the condition that select what the form has chosen.
func (s *server) postedSource(r *http.Request, actor iam.Actor, page frame) (from, condition string, err error) {
	source, typ, _ := strings.Cut(posted(r, "source"), ":")
	var chosen deviceChoice
	if source == "picked" {
		if chosen, err = s.deviceFinder(actor, page.Org).posted(r, routedDevices, deviceChoice{}); err != nil {
			return "", "", err
		}
	}
	if chosen.Type != "" {
		if _, err := s.registry.Devices.DeviceType(r.Context(), actor, page.Org.ID, chosen.Type); optional(err) != nil {
			return "", "", routedDevices.refuse("%s", errs.Message(err))
		}
		source, typ = "type", chosen.Type
	}
	from = "#" // a route has one filter, so if a type has several, the condition must select the devices
	if filters := page.topics.UsualEventFilters(cmp.Or(typ, "+")); len(filters) == 1 {
		from = filters[0]
	}
	switch source {
	case "all":
		return "#", "", nil
	case "events", "type":
		if from == "#" && typ != "" {
			quoted, _ := json.Marshal(typ) // a string always encodes
			condition = "$deviceType = " + string(quoted)
		}
		return from, condition, nil
	case "picked":
		names, _ := json.Marshal(chosen.Devices) // a list of strings always encodes too
		if len(chosen.Devices) == 0 {
			return "", "", routedDevices.refuse("enter %s", routedDevices.takes())
		}
		return from, `($deviceType & ":" & $device) in ` + string(names), nil
	}
	return posted(r, "from"), "", nil
}

// routeOptions returns the fields of all destinations.
func routeOptions(spec route.Spec) []input {
	o := spec.Options
	password := "Enter the password, token or secret key. It is stored encrypted and never shown again."
	if spec.To != "" {
		password = "Leave it empty to keep the stored one."
	}
	return []input{
		{Name: "username", Label: "User name", Value: o.Username, Optional: true},
		{Name: "password", Label: "Password", Type: "password", Max: 4096, Optional: true, Hint: password},
		{Name: "table", Label: "Table", Value: o.Table, Optional: true},
		{Name: "layout", Label: "Rows", Value: o.Layout, Optional: true,
			Choices: []choice{{"", "As usual for the destination"}, {destination.Raw, "One per message"}, {destination.Readings, "One per reading"}}},
		{Name: "sasl", Label: "SASL mechanism", Value: o.SASL, Optional: true,
			Choices: []choice{
				{"", "PLAIN, or none without a user name"}, {"scram-sha-256", "SCRAM-SHA-256"}, {"scram-sha-512", "SCRAM-SHA-512"},
				{"oauthbearer", "OAUTHBEARER"},
			}},
		{Name: "token_url", Label: "OAuth token URL", Value: o.TokenURL, Max: 2000, Optional: true,
			Hint: "The user name and the password are the client's id and secret. Without a URL, the password is the token."},
		{Name: "scope", Label: "OAuth scope", Value: o.Scope, Max: 2000, Optional: true},
		{Name: "extensions", Label: "OAuth extensions", Value: o.Extensions, Max: 2000, Optional: true, Hint: "NAME=VALUE,NAME=VALUE"},
		{Name: "delivery", Label: "Delivery to Kafka", Value: o.Delivery, Optional: true,
			Choices: []choice{{"", "Exactly once"}, {destination.AtLeastOnce, "At least once, without transactions"}}},
		{Name: "certificate", Label: "Client certificate (PEM)", Value: o.Certificate, Type: "area", Rows: 2, Optional: true},
		{Name: "key", Label: "Its private key (PEM)", Type: "area", Rows: 2, Secret: true, Optional: true,
			Hint: "It is stored encrypted and never shown again. Leave this empty to keep the stored key."},
		{Name: "fields", Label: "Field for texts", Value: o.Fields, Optional: true,
			Choices: []choice{{"", "CHANNEL_text"}, {destination.SharedFields, "CHANNEL, unless it holds numbers"}}},
		{Name: "batch_size", Label: "Batch size", Value: o.Specific()["batch_size"], Type: "whole", Optional: true,
			Hint: "One request has at most this many messages. The maximum is 500."},
		{Name: "region", Label: "Region", Value: o.Region, Optional: true},
		{Name: "ca", Label: "CA certificate (PEM)", Value: o.CA, Type: "area", Rows: 3, Optional: true,
			Hint: "You need this only if the destination's certificate comes from a private CA."},
	}
}

func (s *server) postedRoute(r *http.Request, actor iam.Actor, page frame) (route.Spec, error) {
	var bad iam.Mistakes
	batchSize, err := postedInt(r, "batch_size")
	bad.Add(err)
	from, where, err := s.postedSource(r, actor, page)
	bad.Add(err)
	own := posted(r, "where")
	if where == "" {
		where = own
	} else if own != "" {
		where += " and (" + own + ")"
	}
	return route.Spec{
		From: from, To: posted(r, "to"), Where: where, Transform: posted(r, "transform"),
		Password: secret.New(r.PostFormValue("password")), Key: secret.New(posted(r, "key")), Devices: postedDevices(r),
		Options: destination.Options{
			Username: posted(r, "username"), Table: posted(r, "table"), Layout: posted(r, "layout"),
			SASL: posted(r, "sasl"), Region: posted(r, "region"), CA: posted(r, "ca"), Certificate: posted(r, "certificate"),
			TokenURL: posted(r, "token_url"), Scope: posted(r, "scope"), Extensions: posted(r, "extensions"),
			Delivery: posted(r, "delivery"), Fields: posted(r, "fields"), BatchSize: batchSize,
		},
	}, bad.Err()
}

// postedDevices returns nil if the form offers no choice of groups.
func postedDevices(r *http.Request) *route.Devices {
	if r.PostFormValue("limited") == "" {
		return nil
	}
	_, limited, groups := given(r)
	return route.NamedDevices(&limited, groups)
}

// changeTo replaces every setting, but the password and the key only if there is a new one.
func changeTo(spec route.Spec) route.Change {
	o := spec.Options
	c := route.Change{
		From: &spec.From, To: &spec.To, Where: &spec.Where, Transform: &spec.Transform,
		Username: &o.Username, Table: &o.Table, Layout: &o.Layout, SASL: &o.SASL, Region: &o.Region, CA: &o.CA,
		Certificate: &o.Certificate, TokenURL: &o.TokenURL, Scope: &o.Scope, Extensions: &o.Extensions,
		Delivery: &o.Delivery, Fields: &o.Fields, BatchSize: &o.BatchSize, Devices: spec.Devices,
	}
	if key := spec.Key.Reveal(); key != "" {
		c.Key = &key
	}
	if password := spec.Password.Reveal(); password != "" {
		c.Password = &password
	}
	return c
}
