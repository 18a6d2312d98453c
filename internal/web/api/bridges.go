package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/rbac"
)

func (s *server) bridgeRoutes(r router) {
	get(r, "/orgs/{org}/bridges", "list-bridges", "List bridges and their status",
		byOrg(s.registry.Applications.Bridges, listOf(s.bridge)))
	create(r, "/orgs/{org}/bridges", "create-bridge", "Create a bridge with at most the caller's permissions", s.createBridge)
	single(r, "/orgs/{org}/bridges/{name}", "get-bridge", "Show a bridge", s.getBridge)
	update(r, "/orgs/{org}/bridges/{name}", "update-bridge", "Pause or resume a bridge; its queue is kept", s.updateBridge)
	replace(r, "/orgs/{org}/bridges/{name}", "put-bridge", "Change a bridge, which then has at most the caller's permissions", s.putBridge)
	act(r, "/orgs/{org}/bridges/{name}/sync", "sync-bridge", "Start to copy a bridge's missing retained messages, and to compare both sides", s.syncBridge)
	remove(r, "/orgs/{org}/bridges/{name}", "delete-bridge", "Delete a bridge and its queue",
		doByID[InBridge](s.registry.Applications.DeleteBridge))
}

// BridgeRoute says which topics go which way over a bridge.
type BridgeRoute struct {
	Direction string `json:"direction" enum:"in,out,both" doc:"in: from the other broker to this organisation."`
	Filter    string `json:"filter" minLength:"1" maxLength:"768" doc:"A topic filter, without the prefixes."`
	QoS       int    `json:"qos" minimum:"0" maximum:"2" doc:"The maximum QoS. 1: no loss; 2: no loss and no duplicates."`
	Local     string `json:"local,omitempty" maxLength:"768" doc:"The local topic prefix."`
	Remote    string `json:"remote,omitempty" maxLength:"768" doc:"The remote topic prefix."`
}

// BridgeSettings are what a bridge is made from.
type BridgeSettings struct {
	Name        string        `json:"name" minLength:"1" maxLength:"28" pattern:"^[A-Za-z0-9._-]+$" patternDescription:"letters, digits, dot, underscore and hyphen"`
	Address     string        `json:"address" minLength:"3" maxLength:"260" doc:"host:port of the other broker's TLS listener."`
	Client      string        `json:"client,omitempty" maxLength:"1000" doc:"The client identifier at the other broker; generated if absent."`
	Username    string        `json:"username,omitempty" maxLength:"1000" doc:"The user name at the other broker."`
	Authority   string        `json:"authority,omitempty" maxLength:"16000" doc:"CA certificates (PEM) for verifying the other broker; default: the system's."`
	Certificate string        `json:"certificate,omitempty" maxLength:"16000" doc:"A client certificate (PEM) for the other broker."`
	KeepAlive   int           `json:"keep_alive,omitempty" minimum:"5" maximum:"3600" doc:"The keep-alive interval in seconds; default: 60."`
	MQTTVersion string        `json:"mqtt_version,omitempty" enum:"5,3.1.1" doc:"The protocol version at the other broker; default: 5."`
	Routes      []BridgeRoute `json:"routes" minItems:"1" maxItems:"50" doc:"The first that matches a message decides."`
}

// NewBridge is what a bridge is made from, with its secrets.
type NewBridge struct {
	BridgeSettings
	Password   string `json:"password,omitempty" maxLength:"1000" doc:"The password at the other broker. It is stored encrypted and never shown."`
	PrivateKey string `json:"private_key,omitempty" maxLength:"16000" doc:"The key (PEM) of certificate. It is sealed, and never shown."`
}

// BridgeChange replaces the settings of a bridge.
type BridgeChange struct {
	BridgeSettings
	Password   *string `json:"password,omitempty" maxLength:"1000" nullable:"true" doc:"Absent: the stored one, if address and authority stay. Empty: none."`
	PrivateKey *string `json:"private_key,omitempty" maxLength:"16000" nullable:"true" doc:"Absent: the stored one, if address and authority stay. Empty: none."`
}

// Bridge passes messages on between the organisation and another broker.
type Bridge struct {
	BridgeSettings
	Key      string      `json:"key" doc:"The API key that the bridge uses locally."`
	Disabled bool        `json:"disabled"`
	Created  time.Time   `json:"created"`
	State    BridgeState `json:"state"`
}

// BridgeState is how a bridge is doing since the server started.
type BridgeState struct {
	Status  string     `json:"status" enum:"stopped,connecting,connected,waiting" doc:"waiting: it could not connect, and tries again. What is sent meanwhile is kept."`
	Since   *time.Time `json:"since,omitempty"`
	Error   string     `json:"error,omitempty" doc:"The last one."`
	Failed  *time.Time `json:"failed,omitempty" doc:"When that was."`
	In      uint64     `json:"in" doc:"Messages that came in."`
	Out     uint64     `json:"out" doc:"Messages that the other broker accepted."`
	Lost    uint64     `json:"lost" doc:"Messages that either side permanently rejected."`
	Refusal string     `json:"refusal,omitempty" doc:"Why the last one was rejected."`
	Waiting int64      `json:"waiting,omitempty" doc:"Messages that wait here for the other broker. Lists leave it out."`

	Retained *RetainedComparison `json:"retained,omitempty" doc:"The latest comparison of retained messages."`
}

func (s *server) bridge(b applications.Bridge) Bridge {
	x := Bridge{BridgeSettings: BridgeSettings{Name: b.Name, Address: b.Address, Client: b.Client, Username: b.Username, Authority: b.Authority, Certificate: b.Certificate, KeepAlive: b.KeepAlive},
		Key: b.Key, Disabled: b.Disabled, Created: utc(b.Created)}
	x.MQTTVersion = b.MQTTVersion
	for _, r := range b.Routes {
		x.Routes = append(x.Routes, BridgeRoute{r.Direction, r.Filter, int(r.QoS), r.Local, r.Remote})
	}
	is := s.Bridges.State(b)
	x.State = BridgeState{is.Status, optional(is.Since), is.Error, optional(is.Failed), is.In, is.Out, is.Lost, is.Refusal, 0, comparisonOf(is.Retained)}
	return x
}

type InBridge struct {
	InOrg
	Name string `path:"name" minLength:"1" maxLength:"28" doc:"The bridge."`
}

func (in InBridge) id() string { return in.Name }

func (s *server) createBridge(ctx context.Context, actor iam.Actor, in *inOrgBody[NewBridge]) (*created[Bridge], error) {
	x := in.Body
	b := applications.Bridge{Org: in.org(), Name: x.Name, BridgeSettings: x.stored(),
		Password: secret.New(x.Password), PrivateKey: secret.New(cleanPEM(x.PrivateKey))}
	b, err := s.Bridges.Create(ctx, actor, b)
	if err != nil {
		return nil, err
	}
	return &created[Bridge]{Location: base + "/orgs/" + in.Org + "/bridges/" + b.Name, Body: s.bridge(b)}, nil
}

func (s *server) getBridge(ctx context.Context, actor iam.Actor, in *InBridge) (*body[Bridge], error) {
	b, err := s.registry.Applications.Bridge(ctx, actor, in.org(), in.Name)
	return reply(b, err, func(b applications.Bridge) Bridge {
		x := s.bridge(b)
		x.State.Waiting, _ = s.Bridges.Waiting(ctx, b) // the settings are of use while the queue cannot be read
		return x
	})
}

func (s *server) updateBridge(ctx context.Context, actor iam.Actor, in *struct {
	InBridge
	Body disable
}) (*body[Bridge], error) {
	if err := s.registry.Applications.SetBridgeDisabled(ctx, actor, in.org(), in.Name, in.Body.Disabled); err != nil {
		return nil, err
	}
	return s.getBridge(ctx, actor, &in.InBridge)
}

func (s *server) putBridge(ctx context.Context, actor iam.Actor, in *struct {
	InBridge
	Body BridgeChange
}) (*body[Bridge], error) {
	if err := s.registry.Access.May(ctx, actor, in.org(), rbac.BridgeWrite, rbac.WholeOrg); err != nil {
		return nil, err
	}
	x := in.Body
	if x.Name != in.Name {
		return nil, errs.E(errs.Invalid, "name must be that in the path; a bridge cannot be renamed")
	}
	change := applications.BridgeChange{BridgeSettings: x.stored(), Password: x.Password}
	if x.PrivateKey != nil {
		change.PrivateKey = new(cleanPEM(*x.PrivateKey))
	}
	b, err := s.Bridges.Replace(ctx, actor, in.org(), in.Name, change)
	return reply(b, err, s.bridge)
}

func (x BridgeSettings) stored() applications.BridgeSettings {
	b := applications.BridgeSettings{Address: x.Address, Client: x.Client, Username: x.Username, KeepAlive: x.KeepAlive,
		Authority: cleanPEM(x.Authority), Certificate: cleanPEM(x.Certificate), MQTTVersion: x.MQTTVersion}
	for _, r := range x.Routes {
		b.Routes = append(b.Routes, applications.BridgeRoute{Direction: r.Direction, Filter: r.Filter, QoS: byte(r.QoS), Local: r.Local, Remote: r.Remote})
	}
	return b
}

func cleanPEM(text string) string { return string(textfile.PEM([]byte(text))) }
