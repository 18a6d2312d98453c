package api

import (
	"context"
	"encoding/base64"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

func (s *server) dataRoutes(r router) {
	const one = "/orgs/{org}/routes/{name}"
	get(r, "/orgs/{org}/routes", "list-routes", "List routes with their state, lag and rate", byOrg(s.Routes.List, listOf(routeOf)))
	create(r, "/orgs/{org}/routes", "create-route", "Create a route with the caller's rights", s.createRoute)
	act(r, "/orgs/{org}/route-checks", "check-route", "Test the connection of a route without creating it", s.checkRoute)
	single(r, one, "get-route", "Show a route", s.getRoute)
	act(r, one+"/change", "change-route", "Change a route, or with an empty body take it over; its backlog is kept", s.changeRoute)
	act(r, one+"/effects", "preview-route-change", "Say what a change would do to the backlog, without making it", s.previewRouteChange)
	act(r, one+"/check", "check-route-change", "Test the connection of a route as it would be after a change", s.checkRouteChange)
	act(r, one+"/accept", "accept-route-table", "Go on after a table, a column or the route's position has disappeared", s.acceptRouteTable)
	act(r, one+"/pause", "pause-route", "Stop delivering; messages wait in the backlog", s.pauseRoute(true))
	act(r, one+"/resume", "resume-route", "Go on delivering", s.pauseRoute(false))
	remove(r, one, "delete-route", "Delete a route with its backlog and its failed messages", doByID[InRoute](s.Routes.Delete))
	act(r, one+"/test", "test-route", "Show what a route would do with a message, without delivering it", s.testRoute)
	get(r, one+"/failed", "list-route-failures", "List the messages that a route could not deliver, oldest first", s.listRouteFailures)
	act(r, one+"/retry", "retry-route", "Try failed messages again", s.retryRoute)
	act(r, one+"/discard", "discard-route-failures", "Delete failed messages", s.discardRouteFailures)
	act(r, one+"/skip", "skip-route-messages", "Move the messages that hold up a route to its failed messages", s.skipRouteMessages)
}

// RouteSettings say what a route reads and where it writes.
type RouteSettings struct {
	From      string `json:"from" doc:"A topic filter, or kafka://HOST:PORT/TOPIC."`
	To        string `json:"to" doc:"A URL, or topic:TOPIC with {device}, {type} or {topic}. What may be secret in a URL is never shown again."`
	Where     string `json:"where,omitempty" doc:"A condition in JSONata."`
	Transform string `json:"transform,omitempty" doc:"An expression in JSONata that makes the new payload."`
	Username  string `json:"username,omitempty" doc:"The user name at the other system; for S3, the access key's id."`
	Table     string `json:"table,omitempty" doc:"PostgreSQL's table, or InfluxDB's measurement."`
	Layout    string `json:"layout,omitempty" doc:"raw: a row for each message; readings: a row for each reading."`
	SASL      string `json:"sasl,omitempty" doc:"For Kafka: plain, scram-sha-256, scram-sha-512 or oauthbearer."`
	Region    string `json:"region,omitempty" doc:"For S3."`
	CA        string `json:"ca,omitempty" doc:"CA certificates (PEM) that verify the other system; default: the system's."`

	Certificate string `json:"certificate,omitempty" doc:"For Kafka: a client certificate (PEM), followed by its intermediates."`
	TokenURL    string `json:"token_url,omitempty" doc:"For oauthbearer: where username and password get tokens. Without it, password is the token."`
	Scope       string `json:"scope,omitempty" doc:"The scopes to ask token_url for, with blanks between them."`
	Extensions  string `json:"extensions,omitempty" doc:"For oauthbearer: SASL extensions, as NAME=VALUE,NAME=VALUE."`
	Delivery    string `json:"delivery,omitempty" doc:"To Kafka: exactly-once (default), or at-least-once for a service without transactions."`
	Fields      string `json:"fields,omitempty" doc:"For InfluxDB: typed (default) writes texts to CHANNEL_text, and shared to CHANNEL."`
	BatchSize   int    `json:"batch_size,omitempty" doc:"For HTTPS: the most messages in a request, up to 500. 0 or absent: 500."`

	Limited *bool    `json:"limited,omitempty" nullable:"true" doc:"It carries only the messages of the devices in groups. Default: as its creator."`
	Groups  []string `json:"groups,omitempty" doc:"Resource groups."`
}

// NewRoute is the request to create a route.
type NewRoute struct {
	Name string `json:"name" minLength:"1" maxLength:"36"`
	RouteSettings
	Password string `json:"password,omitempty" doc:"The password, token or secret key. It is sealed, and never shown."`
	Key      string `json:"key,omitempty" doc:"The private key (PEM) of certificate. It is sealed, and never shown."`
}

// RouteChange has the settings that are to be replaced. An empty text removes one.
type RouteChange struct {
	From      *string `json:"from,omitempty"`
	To        *string `json:"to,omitempty"`
	Where     *string `json:"where,omitempty"`
	Transform *string `json:"transform,omitempty"`
	Username  *string `json:"username,omitempty"`
	Table     *string `json:"table,omitempty"`
	Layout    *string `json:"layout,omitempty"`
	SASL      *string `json:"sasl,omitempty"`
	Region    *string `json:"region,omitempty"`
	CA        *string `json:"ca,omitempty"`
	Password  *string `json:"password,omitempty" doc:"It must be given again if the server, its CA or token_url changes."`

	Certificate *string `json:"certificate,omitempty" doc:"Removing it removes the key too."`
	Key         *string `json:"key,omitempty" doc:"It must be given again if the server, its CA or token_url changes."`
	TokenURL    *string `json:"token_url,omitempty"`
	Scope       *string `json:"scope,omitempty"`
	Extensions  *string `json:"extensions,omitempty"`
	Delivery    *string `json:"delivery,omitempty"`
	Fields      *string `json:"fields,omitempty"`
	BatchSize   *int    `json:"batch_size,omitempty" doc:"0 restores the default."`

	Limited *bool    `json:"limited,omitempty" nullable:"true" doc:"false gives it all devices. Without this and groups, it keeps its devices."`
	Groups  []string `json:"groups,omitempty" doc:"The resource groups whose devices it has from now on."`

	Backlog string `json:"backlog,omitempty" doc:"For waiting messages, keep: the earlier where and transform; apply: only the new. Default: both."`
}

func (x RouteChange) change() route.Change {
	return route.Change{
		From: x.From, To: x.To, Where: x.Where, Transform: x.Transform, Username: x.Username, Table: x.Table, Layout: x.Layout,
		SASL: x.SASL, Region: x.Region, CA: x.CA, Password: x.Password, Certificate: x.Certificate, Key: x.Key,
		TokenURL: x.TokenURL, Scope: x.Scope, Extensions: x.Extensions, Delivery: x.Delivery, Fields: x.Fields, BatchSize: x.BatchSize,
		Devices: route.NamedDevices(x.Limited, x.Groups), Backlog: x.Backlog,
	}
}

// Route delivers messages to another system or topic.
type Route struct {
	Name string `json:"name"`
	RouteSettings
	Owner       string      `json:"owner,omitempty" doc:"On whose rights it runs: who created it or took it over."`
	OwnerName   string      `json:"owner_name,omitempty" doc:"If that is a person. Lists leave it out."`
	ExactlyOnce bool        `json:"exactly_once" doc:"Otherwise a message may arrive again, with the same id."`
	Managed     bool        `json:"managed" doc:"It is an action or a connector of Watson's API, and is changed there."`
	Created     *time.Time  `json:"created,omitempty"`
	Status      RouteStatus `json:"status"`
	Warnings    []string    `json:"warnings,omitempty"`
}

// RouteStatus is how a route is doing.
type RouteStatus struct {
	State       string     `json:"state" enum:"connecting,running,retrying,paused,denied" doc:"denied: its owner has lost the rights for it."`
	Error       string     `json:"error,omitempty" doc:"The last one since the route was started or changed."`
	ErrorTime   *time.Time `json:"error_time,omitempty"`
	Changed     []string   `json:"changed,omitempty" doc:"What has disappeared from its database. It waits for a decision, and error has the choices."`
	Unstored    []string   `json:"unstored,omitempty" doc:"The columns of the layout that its table lacks."`
	Lag         int64      `json:"lag" doc:"Messages that wait."`
	LagBytes    int64      `json:"lag_bytes"`
	MaxLag      int64      `json:"max_lag,omitempty" doc:"How many messages the backlog may hold."`
	MaxLagBytes int64      `json:"max_lag_bytes,omitempty"`
	Rate        float64    `json:"rate" doc:"Messages delivered per second in the last ten seconds."`
	Delivered   uint64     `json:"delivered"`
	Filtered    uint64     `json:"filtered" doc:"Left out by the condition, or as beyond its devices."`
	Failed      int64      `json:"failed" doc:"Messages now in the list of failed messages."`

	Dropped       uint64 `json:"dropped" doc:"The sum of the next five."`
	DroppedFull   int64  `json:"dropped_full" doc:"The oldest messages of a full backlog."`
	DroppedQoS0   uint64 `json:"dropped_qos0" doc:"Messages with QoS 0, which wait only in memory."`
	DroppedFailed uint64 `json:"dropped_failed" doc:"The oldest messages of a full list of failed messages."`
	DroppedUnread uint64 `json:"dropped_unread" doc:"Records that Kafka deleted before an inbound route had read them."`

	DroppedRewound uint64 `json:"dropped_rewound" doc:"Messages that the destination lost after confirming them, as in a failover."`
	Resent         uint64 `json:"resent" doc:"Other such messages, which the route could send again."`
	Expired        uint64 `json:"expired" doc:"Messages for a topic that expired while they waited."`
	LostValues     uint64 `json:"lost_values" doc:"Values in delivered messages that are no valid readings."`
	ChangedTexts   uint64 `json:"changed_texts,omitempty" doc:"Readings that were stored without their NUL characters, which PostgreSQL cannot hold."`
	RepeatedValues uint64 `json:"repeated_values,omitempty" doc:"Readings that were left out because the PostgreSQL table had them already."`
}

func routeOf(r route.Route) Route {
	o, is := r.Options, r.Status
	x := Route{
		Name: r.Name, ExactlyOnce: r.ExactlyOnce, Managed: r.Managed, Created: optional(r.Created), Warnings: r.Warnings,
		RouteSettings: RouteSettings{
			From: r.From, To: r.To, Where: r.Where, Transform: r.Transform,
			Username: o.Username, Table: o.Table, Layout: o.Layout, SASL: o.SASL, Region: o.Region, CA: o.CA,
			Certificate: o.Certificate, TokenURL: o.TokenURL, Scope: o.Scope, Extensions: o.Extensions,
			Delivery: o.Delivery, Fields: o.Fields, BatchSize: o.BatchSize,
		},
		Status: RouteStatus{
			State: is.State, Error: is.Error, ErrorTime: optional(is.ErrorTime), Rate: is.Rate, Changed: is.Changed, Unstored: is.Unstored,
			Lag: is.Lag, LagBytes: is.LagBytes, MaxLag: is.MaxLag, MaxLagBytes: is.MaxLagBytes,
			Delivered: is.Delivered, Filtered: is.Filtered, Failed: is.Failed, Dropped: is.Dropped(), DroppedFull: is.DroppedFull,
			DroppedQoS0: is.DroppedQoS0, DroppedFailed: is.DroppedFailed, DroppedUnread: is.DroppedUnread,
			DroppedRewound: is.DroppedRewound, Resent: is.Resent,
			Expired: is.Expired, LostValues: is.LostValues, ChangedTexts: is.ChangedTexts, RepeatedValues: is.RepeatedValues,
		},
	}
	if r.Devices != nil && r.Devices.Limited {
		x.Limited, x.Groups = new(true), r.Devices.Groups
	}
	if !r.Managed {
		x.Owner, x.OwnerName = r.Owner.String(), r.OwnerName
	}
	return x
}

// InRoute names a route.
type InRoute struct {
	InOrg
	Name string `path:"name" minLength:"1" maxLength:"36" doc:"The route."`
}

func (in InRoute) id() string { return in.Name }

func (x NewRoute) spec() route.Spec {
	return route.Spec{
		From: x.From, To: x.To, Where: x.Where, Transform: x.Transform, Password: secret.New(x.Password), Key: secret.New(x.Key),
		Devices: route.NamedDevices(x.Limited, x.Groups),
		Options: destination.Options{
			Username: x.Username, Table: x.Table, Layout: x.Layout, SASL: x.SASL, Region: x.Region, CA: x.CA,
			Certificate: x.Certificate, TokenURL: x.TokenURL, Scope: x.Scope, Extensions: x.Extensions,
			Delivery: x.Delivery, Fields: x.Fields, BatchSize: x.BatchSize,
		},
	}
}

// RouteCheck is the result of a test that has passed.
type RouteCheck struct {
	Result string `json:"result" doc:"What the test has shown, and what it has not."`
}

func (s *server) checkRoute(ctx context.Context, actor iam.Actor, in *inOrgBody[NewRoute]) (*body[RouteCheck], error) {
	result, err := s.Routes.Probe(ctx, actor, in.org(), in.Body.spec())
	return reply(RouteCheck{result}, err, same[RouteCheck])
}

func (s *server) createRoute(ctx context.Context, actor iam.Actor, in *inOrgBody[NewRoute]) (*created[Route], error) {
	r, err := s.Routes.Create(ctx, actor, in.org(), in.Body.Name, in.Body.spec())
	if err != nil {
		return nil, err
	}
	return &created[Route]{Location: base + "/orgs/" + in.Org + "/routes/" + r.Name, Body: routeOf(r)}, nil
}

func (s *server) getRoute(ctx context.Context, actor iam.Actor, in *InRoute) (*body[Route], error) {
	r, err := s.Routes.Get(ctx, actor, in.org(), in.Name)
	return reply(r, err, routeOf)
}

type inRouteChange struct {
	InRoute
	Body RouteChange
}

func (s *server) changeRoute(ctx context.Context, actor iam.Actor, in *inRouteChange) (*body[Route], error) {
	r, err := s.Routes.Update(ctx, actor, in.org(), in.Name, in.Body.change())
	return reply(r, err, routeOf)
}

// RouteEffects says what a change would do to the messages that wait or have failed.
type RouteEffects struct {
	Effects []string `json:"effects" doc:"Sentences; none if no such message is affected."`
}

func (s *server) previewRouteChange(ctx context.Context, actor iam.Actor, in *inRouteChange) (*body[RouteEffects], error) {
	effects, err := s.Routes.Effects(ctx, actor, in.org(), in.Name, in.Body.change())
	return reply(RouteEffects{append([]string{}, effects...)}, err, same[RouteEffects])
}

func (s *server) checkRouteChange(ctx context.Context, actor iam.Actor, in *inRouteChange) (*body[RouteCheck], error) {
	result, err := s.Routes.ProbeChange(ctx, actor, in.org(), in.Name, in.Body.change())
	return reply(RouteCheck{result}, err, same[RouteCheck])
}

// RouteAcceptance says how a route goes on with a table that has changed.
type RouteAcceptance struct {
	Resend bool `json:"resend,omitempty" doc:"After the loss of the position, send those of the latest messages again that the table is not known to have."`
}

func (s *server) acceptRouteTable(ctx context.Context, actor iam.Actor, in *struct {
	InRoute
	Body RouteAcceptance
}) (*body[Route], error) {
	if err := s.Routes.Accept(ctx, actor, in.org(), in.Name, in.Body.Resend); err != nil {
		return nil, err
	}
	return s.getRoute(ctx, actor, &in.InRoute)
}

func (s *server) pauseRoute(paused bool) handler[InRoute, body[Route]] {
	return func(ctx context.Context, actor iam.Actor, in *InRoute) (*body[Route], error) {
		if err := s.Routes.SetPaused(ctx, actor, in.org(), in.Name, paused); err != nil {
			return nil, err
		}
		return s.getRoute(ctx, actor, in)
	}
}

// RouteSample is a made-up message. Without a payload, the test waits up to five seconds for live messages.
type RouteSample struct {
	Payload *string `json:"payload,omitempty"`
	Topic   string  `json:"topic,omitempty" maxLength:"2000" doc:"Default: one that the route reads."`
	Key     string  `json:"key,omitempty" maxLength:"2000" doc:"The key of a Kafka record."`
}

// RouteMessage is a message before or after a route.
type RouteMessage struct {
	Topic   string `json:"topic"`
	Payload string `json:"payload"`
	Base64  bool   `json:"base64,omitempty" doc:"The payload is not text, and is given in base64."`
}

func routeMessage(topic string, payload []byte) RouteMessage {
	if utf8.Valid(payload) {
		return RouteMessage{Topic: topic, Payload: string(payload)}
	}
	return RouteMessage{Topic: topic, Payload: base64.StdEncoding.EncodeToString(payload), Base64: true}
}

// RouteTrial is what a route would do with a message.
type RouteTrial struct {
	Input    RouteMessage  `json:"input"`
	Result   string        `json:"result" enum:"delivered,filtered,failed,expired"`
	Reason   string        `json:"reason,omitempty"`
	Output   *RouteMessage `json:"output,omitempty"`
	Device   string        `json:"device,omitempty"`
	Readings []string      `json:"readings,omitempty" doc:"As CHANNEL=VALUE, if the destination takes readings."`
}

func routeTrial(t route.Trial) RouteTrial {
	x := RouteTrial{Input: routeMessage(t.Input.Topic, t.Input.Payload), Result: t.Verdict.String(), Reason: t.Reason, Device: t.Message.Device}
	if t.Verdict == delivery.Deliver {
		x.Output = new(routeMessage(t.Message.Topic, t.Message.Payload))
	}
	for _, v := range t.Message.Readings {
		x.Readings = append(x.Readings, v.Channel+"="+v.String())
	}
	return x
}

func (s *server) testRoute(ctx context.Context, actor iam.Actor, in *struct {
	InRoute
	Body RouteSample
}) (*body[list[RouteTrial]], error) {
	var sample *route.Sample
	if x := in.Body; x.Payload != nil {
		sample = &route.Sample{Topic: x.Topic, Key: x.Key, Payload: []byte(*x.Payload)}
	}
	trials, err := s.Routes.Test(ctx, actor, in.org(), in.Name, sample)
	return reply(trials, err, listOf(routeTrial))
}

// RouteFailure is a message that a route could not deliver, as it was published.
type RouteFailure struct {
	ID string `json:"id"`
	RouteMessage
	Key      string    `json:"key,omitempty" doc:"Of a Kafka record."`
	Received time.Time `json:"received"`
	Failed   time.Time `json:"failed"`
	Reason   string    `json:"reason"`
	Retrying bool      `json:"retrying" doc:"It waits for another attempt."`
}

func (s *server) listRouteFailures(ctx context.Context, actor iam.Actor, in *struct {
	InRoute
	After string `query:"after" maxLength:"20" doc:"The value of next in the previous page."`
	Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"100"`
}) (*body[list[RouteFailure]], error) {
	after, err := strconv.ParseInt("0"+in.After, 10, 64)
	if err != nil {
		return nil, errs.E(errs.Invalid, "after must be the value of next in the previous page")
	}
	page, last, err := s.Routes.Failed(ctx, actor, in.org(), in.Name, after, in.Limit)
	if err != nil {
		return nil, err
	}
	following := ""
	if last != 0 {
		following = strconv.FormatInt(last, 10)
	}
	return newList(page, following, func(f delivery.Failure) RouteFailure {
		return RouteFailure{
			ID: f.ID, RouteMessage: routeMessage(f.Topic, f.Payload), Key: string(f.Key),
			Received: f.Time, Failed: f.Failed, Reason: f.Reason, Retrying: f.Retry,
		}
	}), nil
}

// RouteFailureChoice selects failed messages.
type RouteFailureChoice struct {
	ID string `json:"id,omitempty" maxLength:"1000" doc:"Default: all."`
}

// RouteFailureCount says how many failed messages were selected.
type RouteFailureCount struct {
	Messages int64 `json:"messages"`
}

type inRouteFailures struct {
	InRoute
	Body RouteFailureChoice
}

func (s *server) retryRoute(ctx context.Context, actor iam.Actor, in *inRouteFailures) (*body[RouteFailureCount], error) {
	n, err := s.Routes.Retry(ctx, actor, in.org(), in.Name, in.Body.ID)
	return &body[RouteFailureCount]{Body: RouteFailureCount{n}}, err
}

func (s *server) discardRouteFailures(ctx context.Context, actor iam.Actor, in *inRouteFailures) (*body[RouteFailureCount], error) {
	n, err := s.Routes.Discard(ctx, actor, in.org(), in.Name, in.Body.ID)
	return &body[RouteFailureCount]{Body: RouteFailureCount{n}}, err
}

// RouteSkip says how many messages to skip.
type RouteSkip struct {
	Count int `json:"count,omitempty" minimum:"1" maximum:"10000" default:"1" doc:"No more are skipped than the last failed batch had."`
}

func (s *server) skipRouteMessages(ctx context.Context, actor iam.Actor, in *struct {
	InRoute
	Body RouteSkip
}) (*body[RouteFailureCount], error) {
	n, err := s.Routes.Skip(ctx, actor, in.org(), in.Name, in.Body.Count)
	return &body[RouteFailureCount]{Body: RouteFailureCount{n}}, err
}
