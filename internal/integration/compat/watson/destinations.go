package watson

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/compat"
	"github.com/keepmq/keepmq/internal/integration/forwarding"
)

type destination struct {
	Name          string          `json:"name"`
	Type          string          `json:"type"`
	Configuration destinationPath `json:"configuration"`
}

// destinationPath says where in its service a destination is: behind which path, or in
// databases for which time.
type destinationPath struct {
	Path   *string `json:"path,omitempty"`
	Bucket string  `json:"bucketInterval,omitempty"`

	Partitions int      `json:"partitions,omitempty"`
	Columns    []column `json:"columns,omitempty"`
}

func destinationOf(kind string) func(forwarding.Destination) destination {
	return func(d forwarding.Destination) destination {
		x := destination{d.Name, forwarding.KindOf(kind), destinationPath{Bucket: d.Bucket, Partitions: d.Partitions, Columns: columnsOf(d.Columns)}}
		if x.Type == forwarding.Webhook {
			x.Configuration.Path = &d.Path
		}
		return x
	}
}

func (s *server) listDestinations(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, nil, "name")
	if err != nil {
		return nil, err
	}
	x, err := s.Outlet.Connector(ctx, c.Actor, c.Org, c.Path("id"))
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(x.Destinations, func(d forwarding.Destination) bool { return !chosen(c, "name", d.Name) })
	return sortedPage(c, p, all, destinationOf(x.Kind), nil)
}

func (s *server) createDestination(ctx context.Context, c *compat.Call) (any, error) {
	var in struct {
		Name          string          `json:"name"`
		Type          *string         `json:"type"`
		Configuration destinationPath `json:"configuration"`
	}
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	d := forwarding.Destination{Name: in.Name, Bucket: in.Configuration.Bucket}
	set(&d.Path, in.Configuration.Path)
	x, err := s.Outlet.UpdateConnector(ctx, c.Actor, c.Org, c.Path("id"), func(x *forwarding.Connector) error {
		switch x.Kind {
		case forwarding.EventStreams:
			d.Partitions = in.Configuration.Partitions
		case forwarding.Postgres:
			d.Columns = storedColumns(in.Configuration.Columns)
		}
		d.Name = storedName(x, d.Name)
		x.Destinations = append(x.Destinations, d)
		return checkSame(in.Type, x.Kind)
	})
	if err != nil {
		return nil, call(sameDestination, err, errs.Conflict)
	}
	return destinationOf(x.Kind)(d), nil
}

// storedName returns the name under which a connector keeps a destination. PostgreSQL folds names to lower case.
func storedName(c *forwarding.Connector, name string) string {
	if c.Kind == forwarding.Postgres {
		return strings.ToLower(name)
	}
	return name
}

var noDestination = errs.E(errs.NotFound, "the connector has no such destination")

func (s *server) getDestination(ctx context.Context, c *compat.Call) (any, error) {
	x, err := s.Outlet.Connector(ctx, c.Actor, c.Org, c.Path("id"))
	if err != nil {
		return nil, err
	}
	for _, d := range x.Destinations {
		if d.Name == storedName(&x, c.Path("name")) {
			return destinationOf(x.Kind)(d), nil
		}
	}
	return nil, noDestination
}

func (s *server) deleteDestination(ctx context.Context, c *compat.Call) (any, error) {
	_, err := s.Outlet.UpdateConnector(ctx, c.Actor, c.Org, c.Path("id"), func(x *forwarding.Connector) error {
		name := storedName(x, c.Path("name"))
		if slices.ContainsFunc(x.Rules, func(r forwarding.Rule) bool { return r.Destination == name }) {
			return errs.E(errs.Conflict, "a forwarding rule uses this destination; delete the rule first")
		}
		before := len(x.Destinations)
		x.Destinations = slices.DeleteFunc(x.Destinations, func(d forwarding.Destination) bool { return d.Name == name })
		if len(x.Destinations) == before {
			return noDestination
		}
		return nil
	})
	return nil, call(destinationInUse, err, errs.Conflict)
}

// selector says which messages a rule takes: events by two names, or states by one.
type selector struct {
	Type      string `json:"deviceType,omitempty"`
	Event     string `json:"eventId,omitempty"`
	Interface string `json:"logicalInterfaceId,omitempty"`
}

type forwardingRule struct {
	outletItem
	Type          string          `json:"type"`
	Destination   string          `json:"destinationName"`
	Selector      selector        `json:"selector"`
	Enabled       bool            `json:"enabled"`
	Configuration *columnMappings `json:"configuration,omitempty"`
}

func forwardingRuleOf(r forwarding.Rule) forwardingRule {
	typ := "event"
	if r.States {
		typ = "state"
	}
	return forwardingRule{outletItemOf(r.Item), typ, r.Destination, selector{r.Type, r.Event, r.Interface}, r.Enabled, mappingsOf(r)}
}

type forwardingRuleChange struct {
	itemNames
	Type          *string         `json:"type"`
	Destination   *string         `json:"destinationName"`
	Selector      *selector       `json:"selector"`
	Enabled       *bool           `json:"enabled"`
	Configuration *columnMappings `json:"configuration"`
}

func (x forwardingRuleChange) apply(r *forwarding.Rule) error {
	x.itemNames.apply(&r.Item)
	set(&r.Destination, x.Destination)
	if x.Enabled != nil {
		r.Enabled = *x.Enabled
	}
	if x.Type != nil {
		if *x.Type != "event" && *x.Type != "state" {
			return errs.E(errs.Invalid, "the type of a forwarding rule must be event or state")
		}
		r.States = *x.Type == "state"
	}
	if x.Configuration != nil {
		r.Columns = x.Configuration.Columns
	}
	if s := x.Selector; s != nil {
		r.Type, r.Event, r.Interface = s.Type, s.Event, s.Interface
	}
	return nil
}

var noForwardingRule = errs.E(errs.NotFound, "the connector has no such forwarding rule")

func ruleAt(x *forwarding.Connector, id string) (*forwarding.Rule, error) {
	i := slices.IndexFunc(x.Rules, func(r forwarding.Rule) bool { return r.ID == id })
	if i < 0 {
		return nil, noForwardingRule
	}
	return &x.Rules[i], nil
}

func (s *server) listForwardingRules(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, nil, "name", "type", "destinationName", "enabled")
	if err != nil {
		return nil, err
	}
	x, err := s.Outlet.Connector(ctx, c.Actor, c.Org, c.Path("id"))
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(x.Rules, func(r forwarding.Rule) bool {
		return !chosen(c, "name", r.Name) || !chosen(c, "type", forwardingRuleOf(r).Type) || !chosen(c, "destinationName", r.Destination) || !chosenBool(c, "enabled", r.Enabled)
	})
	return sortedPage(c, p, all, forwardingRuleOf, nil)
}

func (s *server) createForwardingRule(ctx context.Context, c *compat.Call, in forwardingRuleChange) (any, error) {
	r := forwarding.Rule{Enabled: true}
	if err := in.apply(&r); err != nil {
		return nil, err
	}
	r = s.Outlet.NewRule(c.Actor, r)
	x, err := s.Outlet.UpdateConnector(ctx, c.Actor, c.Org, c.Path("id"), func(x *forwarding.Connector) error {
		r.Destination = storedName(x, r.Destination)
		x.Rules = append(x.Rules, r)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return forwardingRuleOf(x.Rules[len(x.Rules)-1]), nil
}

func (s *server) getForwardingRule(ctx context.Context, c *compat.Call) (any, error) {
	x, err := s.Outlet.Connector(ctx, c.Actor, c.Org, c.Path("id"))
	if err != nil {
		return nil, err
	}
	r, err := ruleAt(&x, c.Path("rule"))
	if err != nil {
		return nil, err
	}
	return forwardingRuleOf(*r), nil
}

func (s *server) updateForwardingRule(ctx context.Context, c *compat.Call, in forwardingRuleChange) (any, error) {
	x, err := s.Outlet.UpdateConnector(ctx, c.Actor, c.Org, c.Path("id"), func(x *forwarding.Connector) error {
		r, err := ruleAt(x, c.Path("rule"))
		if err != nil {
			return err
		}
		s.Outlet.ChangedRule(c.Actor, r)
		if err := in.apply(r); err != nil {
			return err
		}
		r.Destination = storedName(x, r.Destination)
		return nil
	})
	if err != nil {
		return nil, err
	}
	r, err := ruleAt(&x, c.Path("rule"))
	if err != nil {
		return nil, err
	}
	return forwardingRuleOf(*r), nil
}

func (s *server) deleteForwardingRule(ctx context.Context, c *compat.Call) (any, error) {
	_, err := s.Outlet.UpdateConnector(ctx, c.Actor, c.Org, c.Path("id"), func(x *forwarding.Connector) error {
		if _, err := ruleAt(x, c.Path("rule")); err != nil {
			return err
		}
		x.Rules = slices.DeleteFunc(x.Rules, func(r forwarding.Rule) bool { return r.ID == c.Path("rule") })
		return nil
	})
	return nil, err
}
