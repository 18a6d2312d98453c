package forwarding

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/device/jsonata"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/kafka"
	"github.com/keepmq/keepmq/internal/integration/route/postgres"
)

// The kinds of services whose destinations get each message exactly once.
const (
	EventStreams = "eventstreams" // Kafka; a destination is a topic
	Postgres     = "postgres"     // a destination is a table
)

// A Column is one of a table in PostgreSQL.
type Column = destination.Column

// maxTransactional is how many destinations such a connector may have. Each has a queue and a connection.
const maxTransactional = 10

// maxPartitions is how many partitions a connector may ask for in a new topic.
const maxPartitions = 1000

func isTransactional(kind string) bool { return kind == EventStreams || kind == Postgres }

// endpoint returns where a destination of the service is.
func (r *Remote) endpoint(schema string, to Destination) (destination.Kind, destination.Config, error) {
	c := r.Credentials
	u, err := url.Parse(c.URL)
	if err != nil || u.Hostname() == "" {
		return destination.Kind{}, destination.Config{}, errs.E(errs.Invalid, "the credentials must name a host and its port")
	}
	config := destination.Config{URL: u, Options: destination.Options{Username: c.Username, CA: c.CA}, Secret: secret.New(c.Password)}
	if r.Kind == EventStreams {
		u.Path = "/" + to.Name
		config.Partitions = int32(max(to.Partitions, 1))
		return kafka.Kind, config, kafka.Kind.Check(config)
	}
	config.Options.Table, config.Columns = to.Name, to.Columns
	if schema != "" {
		config.Options.Table = schema + "." + to.Name
	}
	return postgres.Kind, config, postgres.Kind.Check(config)
}

func (r *Remote) checkTransactional(s *Service) error {
	_, config, err := r.endpoint("", Destination{Name: "any"})
	if err != nil {
		return err
	}
	return route.CheckHosts(s.Guard, config.URL)
}

// checkTransactional checks the settings that only a connector to Kafka or PostgreSQL has.
func (c *Connector) checkTransactional() error {
	if len(c.Destinations) > maxTransactional {
		return errs.E(errs.Exhausted, "a connector of the type %s can have %d destinations", c.Kind, maxTransactional)
	}
	example := Remote{Kind: c.Kind, Credentials: Credentials{URL: "kafka://example.com"}}
	if c.Kind == Postgres {
		example.Credentials = Credentials{URL: "postgres://example.com/any", Username: "any"}
	}
	for _, to := range c.Destinations {
		if c.Kind == Postgres && len(to.Columns) == 0 {
			return errs.E(errs.Invalid, "a destination in PostgreSQL needs columns, each with a name and a type")
		}
		if to.Partitions < 0 || to.Partitions > maxPartitions {
			return errs.E(errs.Invalid, "partitions must be 1 to %d", maxPartitions)
		}
		if _, _, err := example.endpoint(c.Schema, to); err != nil {
			return err
		}
	}
	for _, r := range c.Rules {
		if _, err := r.compile(c.Destinations[c.destination(r.Destination)]); err != nil {
			return err
		}
	}
	return nil
}

// compile returns the expression of each column of a destination, or nil for one that stays NULL.
func (r *Rule) compile(to Destination) ([]*jsonata.Expression, error) {
	all := make([]*jsonata.Expression, len(to.Columns))
	for name, text := range r.Columns {
		i := slices.IndexFunc(to.Columns, func(c Column) bool { return c.Name == strings.ToLower(name) })
		if i < 0 || all[i] != nil {
			return nil, errs.E(errs.Invalid, "columnMappings must name each column of destination %s at most once, and it has no other; see %.70q", to.Name, name)
		}
		var err error
		all[i], err = jsonata.Compile(text, "event")
		if err != nil {
			return nil, errs.Wrap(errs.Invalid, err, fmt.Sprintf("the expression for column %s is invalid: %v", name, err))
		}
	}
	for i, column := range to.Columns {
		if all[i] == nil && (!column.Nullable || len(r.Columns) == 0) {
			return nil, errs.E(errs.Invalid, "columnMappings needs an expression for column %s", column.Name)
		}
	}
	return all, nil
}

// jobIDs returns the jobs of an enabled connector.
func (c *Connector) jobIDs() []string {
	if !isTransactional(c.Kind) {
		return []string{c.ID}
	}
	var ids []string
	for _, to := range c.Destinations {
		if len(c.rulesFor(to)) > 0 {
			ids = append(ids, c.jobID(to))
		}
	}
	return ids
}

func (c *Connector) jobID(to Destination) string {
	sum := sha256.Sum256([]byte(to.Name))
	return c.ID + "-" + hex.EncodeToString(sum[:5])
}

func (c *Connector) rulesFor(to Destination) []Rule {
	return slices.DeleteFunc(slices.Clone(c.Rules), func(r Rule) bool { return !r.Enabled || r.Destination != to.Name })
}

func (e Ends) transactionalJob(key delivery.Key, c *Connector) (*delivery.Job, error) {
	i := slices.IndexFunc(c.Destinations, func(to Destination) bool { return c.jobID(to) == key.ID })
	if i < 0 {
		return nil, missing("destination", key.ID)
	}
	to := c.Destinations[i]
	kind, config, err := c.remote.endpoint(c.Schema, to)
	if err != nil {
		return nil, err
	}
	config.Route, config.Dial = key.ID, route.Dialer(e.Guard)
	job := &delivery.Job{Name: key.ID, Target: "connector " + c.Name + " to " + to.Name + " at " + c.remote.Host(), Managed: true, Kind: kind}
	selector := selector{rules: c.rulesFor(to), columns: to.Columns}
	for _, r := range selector.rules {
		expressions, err := r.compile(to)
		if err != nil {
			return nil, err
		}
		selector.expressions = append(selector.expressions, expressions)
		job.Filters = append(job.Filters, r.filters()...)
	}
	job.Place = config.Place()
	job.Connect = kind.ForPartitions(config)
	job.Prepare = func(context.Context) (delivery.Stage, error) { return selector.decide, nil }
	return job, nil
}

// A selector applies the rules of one destination. The first rule that matches a message decides.
type selector struct {
	rules       []Rule
	columns     []Column                // none for Kafka
	expressions [][]*jsonata.Expression // for each rule and column
}

func (s selector) decide(in *delivery.Input) delivery.Outcome {
	d, ok := message{in.ID, in.Topic, in.Payload, in.Time}.read()
	rule := slices.IndexFunc(s.rules, func(r Rule) bool { return r.takes(d) })
	if !ok || rule < 0 {
		return delivery.Outcome{Verdict: delivery.Filter}
	}
	m := in.Message()
	m.Type, m.Device = d.Type+d.ThingType, d.Device+d.Thing
	if len(s.columns) == 0 {
		return delivery.Outcome{Message: m}
	}
	var err error
	m.Row, err = s.row(s.expressions[rule], in.Payload)
	if err != nil {
		return delivery.Outcome{Verdict: delivery.Reject, Reason: err.Error()}
	}
	return delivery.Outcome{Message: m}
}

// row returns the text of each column.
func (s selector) row(expressions []*jsonata.Expression, payload []byte) ([][]byte, error) {
	var event any
	if json.Unmarshal(payload, &event) != nil {
		return nil, errs.E(errs.Invalid, "the payload is not JSON")
	}
	row, budget, size := make([][]byte, len(expressions)), jsonata.NewBudget(), 0
	for i, x := range expressions {
		if x == nil {
			continue
		}
		value, err := x.Eval(budget, map[string]any{"event": event})
		if err == nil {
			row[i], err = columnText(value)
		}
		if err != nil {
			return nil, fmt.Errorf("column %s: %w", s.columns[i].Name, err)
		}
		size += len(row[i])
	}
	if size > maxFilled {
		return nil, fmt.Errorf("the row has more than %d bytes", maxFilled)
	}
	return row, nil
}

func columnText(value any) ([]byte, error) {
	switch v := value.(type) {
	case nil, jsonata.Nothing:
		return nil, nil
	case string:
		return append([]byte{}, v...), nil
	case float64:
		return strconv.AppendFloat(nil, v, 'f', -1, 64), nil
	}
	return json.Marshal(value)
}
