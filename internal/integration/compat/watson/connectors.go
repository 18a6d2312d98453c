package watson

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/compat"
	"github.com/keepmq/keepmq/internal/integration/forwarding"
)

// connectorRoutes are those of what messages are brought to, and of which are.
func (s *server) connectorRoutes() []compat.Route {
	const (
		services     = "/s2s/services"
		all          = "/historianconnectors"
		one          = all + "/{id}"
		destinations = one + "/destinations"
		rules        = one + "/forwardingrules"
	)
	const past = "/historian" // what the platform had before there were connectors
	return []compat.Route{
		{Method: "GET", Path: past, Needs: rbac.EventReceive, Status: 200, Do: s.pastEvents},
		{Method: "GET", Path: past + "/types/{type}", Needs: rbac.EventReceive, Status: 200, Do: s.pastEvents},
		{Method: "GET", Path: past + "/types/{type}/devices/{device}", Needs: rbac.EventReceive, Status: 200, Do: s.pastEvents},

		{Method: "GET", Path: services, Needs: rbac.BridgeRead, Status: 200, Do: s.listServices},
		{Method: "POST", Path: services, Needs: rbac.BridgeWrite, Status: 201, Do: s.createService},
		{Method: "GET", Path: services + "/{id}", Needs: rbac.BridgeRead, Status: 200, Do: s.getService},
		{Method: "PUT", Path: services + "/{id}", Needs: rbac.BridgeWrite, Status: 200, Do: s.updateService},
		{Method: "DELETE", Path: services + "/{id}", Needs: rbac.BridgeWrite, Status: 204, Do: s.deleteService},

		{Method: "GET", Path: all, Needs: rbac.BridgeRead, Status: 200, Do: s.listConnectors},
		{Method: "POST", Path: all, Needs: rbac.BridgeWrite, Status: 201, Do: withBody(s.createConnector)},
		{Method: "GET", Path: one, Needs: rbac.BridgeRead, Status: 200, Do: s.getConnector},
		{Method: "PUT", Path: one, Needs: rbac.BridgeWrite, Status: 200, Do: withBody(s.updateConnector)},
		{Method: "DELETE", Path: one, Needs: rbac.BridgeWrite, Status: 204, Do: doByID("id", s.Outlet.DeleteConnector)},

		{Method: "GET", Path: destinations, Needs: rbac.BridgeRead, Status: 200, Do: s.listDestinations},
		{Method: "POST", Path: destinations, Needs: rbac.BridgeWrite, Status: 201, Do: s.createDestination},
		{Method: "GET", Path: destinations + "/{name}", Needs: rbac.BridgeRead, Status: 200, Do: s.getDestination},
		{Method: "DELETE", Path: destinations + "/{name}", Needs: rbac.BridgeWrite, Status: 204, Do: s.deleteDestination},

		{Method: "GET", Path: rules, Needs: rbac.BridgeRead, Status: 200, Do: s.listForwardingRules},
		{Method: "POST", Path: rules, Needs: rbac.BridgeWrite, Status: 201, Do: withBody(s.createForwardingRule)},
		{Method: "GET", Path: rules + "/{rule}", Needs: rbac.BridgeRead, Status: 200, Do: s.getForwardingRule},
		{Method: "PUT", Path: rules + "/{rule}", Needs: rbac.BridgeWrite, Status: 200, Do: withBody(s.updateForwardingRule)},
		{Method: "DELETE", Path: rules + "/{rule}", Needs: rbac.BridgeWrite, Status: 204, Do: s.deleteForwardingRule},
	}
}

// pastEvents tells who looks for past events where they can be.
func (s *server) pastEvents(context.Context, *compat.Call) (any, error) {
	return nil, errs.E(errs.NotFound, "past events are not stored here: forward them to your own service (historianconnectors), or turn on the last event cache (config/lec)")
}

// The names that the platform's programs know for what can go wrong here.
const (
	noService        = "CUDSS0019E"
	serviceInUse     = "CUDSS0021E"
	wrongCredentials = "CUDSS0026E"
	sameDestination  = "CUDDSC0103E"
	destinationInUse = "CUDDSC0104E"
)

// checkKind refuses the types of services that are not supported, such as db2.
func checkKind(typ *string) error {
	if typ != nil && !slices.Contains([]string{forwarding.Webhook, forwarding.Cloudant, forwarding.EventStreams, forwarding.Postgres}, *typ) {
		return errs.E(errs.Invalid, "services of type %.50q are not supported; use type webhook, cloudant, eventstreams or postgres", *typ)
	}
	return nil
}

// checkSame refuses another kind than there is.
func checkSame(typ *string, kind string) error {
	if typ != nil && *typ != forwarding.KindOf(kind) {
		return errs.E(errs.Invalid, "the type must be %s, to match the service", forwarding.KindOf(kind))
	}
	return nil
}

type service struct {
	outletItem
	Type  string `json:"type"`
	Mode  string `json:"bindingMode"`
	Bound bool   `json:"bound"`
	Host  string `json:"host"`
}

func serviceOf(r *forwarding.Remote) service {
	return service{outletItemOf(r.Item), forwarding.KindOf(r.Kind), "manual", true, r.Host()}
}

type serviceChange struct {
	itemNames
	Type        *string `json:"type"`
	Credentials *struct {
		URL      *string `json:"url"`
		Username *string `json:"username"`
		Password *string `json:"password"`
		Token    *string `json:"token"`
		Host     *string `json:"host"` // of Cloudant, with port, in the place of url
		Port     any     `json:"port"`
		kafkaCredentials
		postgresCredentials
	} `json:"credentials"`
}

func (x serviceChange) apply(r *forwarding.Remote) {
	x.itemNames.apply(&r.Item)
	if c := x.Credentials; c != nil {
		set(&r.Credentials.URL, c.URL)
		if c.Host != nil && r.Kind == forwarding.Cloudant { // whose url repeats the password
			r.Credentials.URL = "https://" + *c.Host
			if c.Port != nil {
				r.Credentials.URL += ":" + fmt.Sprint(c.Port)
			}
		}
		set(&r.Credentials.Username, c.Username)
		set(&r.Credentials.Password, c.Password)
		set(&r.Credentials.Token, c.Token)
		switch r.Kind {
		case forwarding.EventStreams:
			c.kafkaCredentials.apply(&r.Credentials)
		case forwarding.Postgres:
			c.postgresCredentials.apply(&r.Credentials)
		}
	}
}

func (s *server) listServices(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, nil, "name", "type", "serviceType", "bindingMode", "bound")
	if err != nil {
		return nil, err
	}
	all, err := s.Outlet.Remotes(ctx, c.Actor, c.Org)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(r *forwarding.Remote) bool {
		return !chosen(c, "name", r.Name) || !chosen(c, "type", forwarding.KindOf(r.Kind)) || !chosen(c, "serviceType", forwarding.KindOf(r.Kind)) || !chosen(c, "bindingMode", "manual") || !chosenBool(c, "bound", true)
	})
	return sortedPage(c, p, all, serviceOf, nil)
}

func (s *server) createService(ctx context.Context, c *compat.Call) (any, error) {
	var in serviceChange
	err := c.Read(&in)
	if err == nil {
		err = checkKind(in.Type)
	}
	if err != nil {
		return nil, err
	}
	var r forwarding.Remote
	if in.Type != nil && *in.Type != forwarding.Webhook {
		r.Kind = *in.Type
	}
	in.apply(&r)
	r, err = s.Outlet.CreateRemote(ctx, c.Actor, c.Org, r)
	if err != nil {
		return nil, call(wrongCredentials, err, errs.Invalid)
	}
	return serviceOf(&r), nil
}

func (s *server) getService(ctx context.Context, c *compat.Call) (any, error) {
	r, err := s.Outlet.Remote(ctx, c.Actor, c.Org, c.Path("id"))
	if err != nil {
		return nil, call(noService, err, errs.NotFound)
	}
	return serviceOf(&r), nil
}

func (s *server) updateService(ctx context.Context, c *compat.Call) (any, error) {
	var in serviceChange
	err := c.Read(&in)
	if err != nil {
		return nil, err
	}
	if in.Type != nil {
		is, err := s.Outlet.Remote(ctx, c.Actor, c.Org, c.Path("id"))
		if err != nil {
			return nil, call(noService, err, errs.NotFound)
		}
		if err := checkSame(in.Type, is.Kind); err != nil {
			return nil, err
		}
	}
	r, err := s.Outlet.UpdateRemote(ctx, c.Actor, c.Org, c.Path("id"), in.apply)
	if err != nil {
		return nil, call(noService, err, errs.NotFound)
	}
	return serviceOf(&r), nil
}

func (s *server) deleteService(ctx context.Context, c *compat.Call) (any, error) {
	return nil, call(serviceInUse, call(noService, s.Outlet.DeleteRemote(ctx, c.Actor, c.Org, c.Path("id")), errs.NotFound), errs.Conflict)
}

type connector struct {
	outletItem
	Type          string            `json:"type"`
	Service       string            `json:"serviceId"`
	Timezone      string            `json:"timezone"`
	Enabled       bool              `json:"enabled"`
	Disabled      bool              `json:"adminDisabled"`
	Refs          map[string]string `json:"refs"`
	Deliveries    deliveries        `json:"deliveries"`
	Configuration *connectorSchema  `json:"configuration,omitempty"`
}

func (s *server) connectorOf(ctx context.Context, c *compat.Call, x *forwarding.Connector) connector {
	at := base + "/historianconnectors/" + x.ID
	return connector{outletItemOf(x.Item), forwarding.KindOf(x.Kind), x.Service, x.Timezone, x.Enabled, false,
		map[string]string{"destinations": at + "/destinations", "forwardingRules": at + "/forwardingrules"}, s.deliveries(ctx, c, x.ID), schemaOf(x)}
}

type connectorChange struct {
	itemNames
	Type          *string          `json:"type"`
	Service       *string          `json:"serviceId"`
	Timezone      *string          `json:"timezone"`
	Enabled       *bool            `json:"enabled"`
	Configuration *connectorSchema `json:"configuration"`
}

func (x connectorChange) apply(c *forwarding.Connector) error {
	x.itemNames.apply(&c.Item)
	set(&c.Service, x.Service)
	set(&c.Timezone, x.Timezone)
	if x.Enabled != nil {
		c.Enabled = *x.Enabled
	}
	if x.Configuration != nil {
		c.Schema = strings.ToLower(x.Configuration.Schema)
	}
	if c.ID == "" {
		set(&c.Kind, x.Type) // compared with that of its service
		return nil
	}
	return checkSame(x.Type, c.Kind)
}

func (s *server) listConnectors(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, nil, "name", "type", "enabled", "serviceId")
	if err != nil {
		return nil, err
	}
	all, err := s.Outlet.Connectors(ctx, c.Actor, c.Org)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(x *forwarding.Connector) bool {
		return !chosen(c, "name", x.Name) || !chosen(c, "type", forwarding.KindOf(x.Kind)) || !chosenBool(c, "enabled", x.Enabled) || !chosen(c, "serviceId", x.Service)
	})
	return sortedPage(c, p, all, func(x *forwarding.Connector) connector { return s.connectorOf(ctx, c, x) }, nil)
}

func (s *server) createConnector(ctx context.Context, c *compat.Call, in connectorChange) (any, error) {
	x := forwarding.Connector{Enabled: true, Timezone: "UTC"}
	if err := in.apply(&x); err != nil {
		return nil, err
	}
	x, err := s.Outlet.CreateConnector(ctx, c.Actor, c.Org, x)
	if err != nil {
		return nil, err
	}
	return s.connectorOf(ctx, c, &x), nil
}

func (s *server) getConnector(ctx context.Context, c *compat.Call) (any, error) {
	x, err := s.Outlet.Connector(ctx, c.Actor, c.Org, c.Path("id"))
	if err != nil {
		return nil, err
	}
	return s.connectorOf(ctx, c, &x), nil
}

func (s *server) updateConnector(ctx context.Context, c *compat.Call, in connectorChange) (any, error) {
	x, err := s.Outlet.UpdateConnector(ctx, c.Actor, c.Org, c.Path("id"), in.apply)
	if err != nil {
		return nil, err
	}
	return s.connectorOf(ctx, c, &x), nil
}
