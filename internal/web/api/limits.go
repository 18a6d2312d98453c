package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/operations/usage"
)

func (s *server) limitRoutes(r router) {
	single(r, "/orgs/{org}/limits", "list-limits", "Show the limits of an organisation, and what it uses", s.listLimits)
	update(r, "/orgs/{org}/limits", "update-limits", "Set or unset limits of an organisation", s.updateLimits)
	act(r, "/orgs/{org}/limits/preset", "preset-limits", "Apply a preset of limits to an organisation and its clients", s.presetLimits)
	single(r, "/orgs/{org}/kinds/{kind}/limits", "list-kind-limits", "Show the limits of all devices, gateways or applications", s.listKindLimits)
	update(r, "/orgs/{org}/kinds/{kind}/limits", "update-kind-limits", "Set or unset lower limits for all devices, gateways or applications",
		s.updateKindLimits)
	get(r, "/orgs/{org}/devices/{type}/{id}/limits", "list-device-limits", "Show a device's limits and usage", s.listDeviceLimits)
	single(r, "/orgs/{org}/apps/{key}/limits", "list-app-limits", "Show an API key's limits and usage", s.listAppLimits)
	single(r, "/orgs/{org}/users/{name}/limits", "list-user-limits", "Show an MQTT user's limits and usage", s.listUserLimits)
	s.clientLimitRoutes(r)
	get(r, "/orgs/{org}/limit-events", "list-limit-events", "List who reached which limit, latest first", s.listLimitEvents)
	single(r, "/orgs/{org}/types/{type}/limits", "list-type-limits", "Show the limits of a device type", s.listTypeLimits)
	update(r, "/orgs/{org}/types/{type}/limits", "update-type-limits", "Set or unset lower limits for a device type", s.updateTypeLimits)
}

// Limit is a limit as the API shows it. Its values are whole numbers, except
// those of client.queue_full, which are words.
type Limit struct {
	Name      string `json:"name"`
	About     string `json:"about" doc:"What is bounded, and in what unit."`
	AtLimit   string `json:"at_limit" doc:"What happens at the limit."`
	Default   any    `json:"default" doc:"What holds in the organisation if nothing is set."`
	Set       any    `json:"set" doc:"What is set here; null: nothing."`
	Effective any    `json:"effective" doc:"The effective limit. A device type's limit cannot exceed its organisation's."`
	Used      *int64 `json:"used,omitempty" doc:"Current usage: the highest for per-connection and per-session limits, and the last minute's average for rates. Absent if it is not measured, or covers devices outside the caller's groups."`
}

// showLimits lists limits: what is set, what holds, and what is used.
func (s *server) showLimits(ctx context.Context, org auth.OrgID, typ string, l limits.Limits) (*body[list[Limit]], error) {
	used, err := s.Meter.Usage(ctx, org, typ)
	if err != nil {
		return nil, err
	}
	if l.HideUsage {
		used = nil
	}
	set := l.Org
	if typ != "" {
		set = l.Type
	}
	holds := l.Effective(s.limits)
	out := &body[list[Limit]]{Body: list[Limit]{Items: []Limit{}}}
	for _, k := range quota.All() {
		if typ != "" && k.OfOrg() {
			continue
		}
		if typ == ofDevices || typ == ofGateways {
			delete(used, k) // that is counted by type
		}
		limit := Limit{Name: k.String(), About: k.About(), AtLimit: k.AtLimit(),
			Default: l.Defaults(s.limits).Value(k), Set: set.Value(k), Effective: holds.Value(k)}
		if n, ok := used[k]; ok {
			limit.Used = &n
		}
		out.Body.Items = append(out.Body.Items, limit)
	}
	return out, nil
}

func (s *server) listLimits(ctx context.Context, actor iam.Actor, in *InOrg) (*body[list[Limit]], error) {
	l, err := s.registry.Limits.OrgLimits(ctx, actor, in.org())
	if err != nil {
		return nil, err
	}
	return s.showLimits(ctx, in.org(), "", l)
}

// LimitChange is a change of limits, by name; those that are absent stay as they are.
type LimitChange map[string]any

func (s *server) updateLimits(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Body LimitChange `doc:"Values by limit name; null unsets a limit. discard_history: true allows an org.history_bytes below its usage."`
}) (*body[list[Limit]], error) {
	l, err := s.registry.Limits.SetOrgLimits(ctx, actor, in.org(), in.Body)
	if err != nil {
		return nil, err
	}
	return s.showLimits(ctx, in.org(), "", l)
}

func (s *server) listTypeLimits(ctx context.Context, actor iam.Actor, in *InType) (*body[list[Limit]], error) {
	l, err := s.registry.Limits.TypeLimits(ctx, actor, in.org(), in.Type)
	if err != nil {
		return nil, err
	}
	return s.showLimits(ctx, in.org(), in.Type, l)
}

func (s *server) updateTypeLimits(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body LimitChange `doc:"Values by limit name; null unsets a limit."`
}) (*body[list[Limit]], error) {
	l, err := s.registry.Limits.SetTypeLimits(ctx, actor, in.org(), in.Type, in.Body)
	if err != nil {
		return nil, err
	}
	return s.showLimits(ctx, in.org(), in.Type, l)
}

// The kinds whose types are counted each by itself.
const ofDevices, ofGateways = "(devices)", "(gateways)"

type InKind struct {
	InOrg
	Kind string `path:"kind" enum:"devices,gateways,applications" doc:"Whose limits."`
}

func (s *server) listKindLimits(ctx context.Context, actor iam.Actor, in *InKind) (*body[list[Limit]], error) {
	kind, err := limits.ParseKind(in.Kind)
	if err != nil {
		return nil, err
	}
	l, err := s.registry.Limits.TypeLimits(ctx, actor, in.org(), kind)
	if err != nil {
		return nil, err
	}
	return s.showLimits(ctx, in.org(), kind, l)
}

func (s *server) updateKindLimits(ctx context.Context, actor iam.Actor, in *struct {
	InKind
	Body LimitChange `doc:"Values by limit name; null unsets a limit."`
}) (*body[list[Limit]], error) {
	kind, err := limits.ParseKind(in.Kind)
	if err != nil {
		return nil, err
	}
	l, err := s.registry.Limits.SetTypeLimits(ctx, actor, in.org(), kind, in.Body)
	if err != nil {
		return nil, err
	}
	return s.showLimits(ctx, in.org(), kind, l)
}

// LimitPreset names limits that go together.
type LimitPreset struct {
	Name string `json:"name" minLength:"1" maxLength:"60" doc:"watson-standard: the limits of the Watson IoT Platform's Standard plan. installation: the server's defaults."`
}

func (s *server) presetLimits(ctx context.Context, actor iam.Actor, in *inOrgBody[LimitPreset]) (*body[list[Limit]], error) {
	l, err := s.registry.Limits.PresetLimits(ctx, actor, in.org(), in.Body.Name)
	if err != nil {
		return nil, err
	}
	return s.showLimits(ctx, in.org(), "", l)
}

// clientLimits lists what holds for one client, and what it uses.
func (s *server) clientLimits(ctx context.Context, actor iam.Actor, p auth.Principal) (*body[list[Limit]], error) {
	l, err := s.registry.Limits.ClientLimits(ctx, actor, p)
	if err != nil {
		return nil, err
	}
	used, err := s.Meter.ClientUsage(ctx, p)
	if err != nil {
		return nil, err
	}
	holds := l.Effective(s.limits)
	out := &body[list[Limit]]{Body: list[Limit]{Items: []Limit{}}}
	for _, k := range quota.All() {
		if !k.OfClient() {
			continue
		}
		limit := Limit{Name: k.String(), About: k.About(), AtLimit: k.AtLimit(), Default: l.Defaults(s.limits).Value(k), Effective: holds.Value(k)}
		if k == quota.ClientQueueFull {
			limit.Set = l.Own.Value(k)
		}
		if n, ok := used[k]; ok {
			limit.Used = &n
		}
		out.Body.Items = append(out.Body.Items, limit)
	}
	return out, nil
}

func (s *server) listDeviceLimits(ctx context.Context, actor iam.Actor, in *InDevice) (*body[list[Limit]], error) {
	d, err := s.registry.Devices.Device(ctx, actor, in.org(), in.Type, in.ID)
	if err != nil {
		return nil, err
	}
	return s.clientLimits(ctx, actor, d.Principal())
}

func (s *server) listAppLimits(ctx context.Context, actor iam.Actor, in *InApp) (*body[list[Limit]], error) {
	p, err := s.registry.Applications.Application(ctx, actor, in.org(), in.Key)
	if err != nil {
		return nil, err
	}
	return s.clientLimits(ctx, actor, p.Principal())
}

func (s *server) listUserLimits(ctx context.Context, actor iam.Actor, in *InUser) (*body[list[Limit]], error) {
	u, err := s.registry.Users.User(ctx, actor, in.org(), in.Name)
	if err != nil {
		return nil, err
	}
	return s.clientLimits(ctx, actor, u.Principal())
}

// LimitEvent is that a client reached a limit, once or many times.
type LimitEvent struct {
	Principal string    `json:"principal" doc:"Who reached it, as kind:org:id."`
	Client    string    `json:"client,omitempty" doc:"Its MQTT client identifier; absent if it has no session."`
	Limit     string    `json:"limit"`
	Value     int64     `json:"value" doc:"The value of the limit at that time."`
	Outcome   string    `json:"outcome" enum:"refused,delayed,dropped,ended"`
	Count     int64     `json:"count" doc:"How often."`
	First     time.Time `json:"first"`
	Last      time.Time `json:"last"`

	FullQueue *FullQueue `json:"full_queue,omitempty" doc:"The session that refused this publisher. Absent if the caller is limited to groups."`
}

// FullQueue names a session whose full queue has refused another client's messages.
type FullQueue struct {
	Principal string `json:"principal" doc:"Who owns the session, as kind:org:id."`
	Client    string `json:"client" doc:"Its client identifier."`
}

// fullQueueOf returns nil if no session is named.
func fullQueueOf(owner, client string) *FullQueue {
	if owner == "" {
		return nil
	}
	return &FullQueue{Principal: owner, Client: client}
}

func (s *server) listLimitEvents(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	InWho
	Limit int `query:"limit" minimum:"1" maximum:"500" default:"100" doc:"The maximum number of results."`
}) (*body[list[LimitEvent]], error) {
	who, err := in.who(in.org())
	if err != nil {
		return nil, err
	}
	events, err := s.registry.Limits.LimitEvents(ctx, actor, in.org(), who, s.Meter.LimitEvents(in.org()))
	if err != nil {
		return nil, err
	}
	out := &body[list[LimitEvent]]{Body: list[LimitEvent]{Items: []LimitEvent{}}}
	for _, e := range events[:min(len(events), in.Limit)] {
		out.Body.Items = append(out.Body.Items, LimitEvent{
			Principal: e.Principal, Client: e.Client, Limit: e.Limit.String(), Value: e.Value, Outcome: e.Outcome.String(),
			Count: e.Count, First: utc(e.First), Last: utc(e.Last), FullQueue: fullQueueOf(e.FullOwner, e.FullClient),
		})
	}
	return out, nil
}

func (s *server) historyRoutes(r router) {
	get(r, "/orgs/{org}/history", "get-history", "Show what an organisation has used in the last hour, day or month", s.getHistory)
}

// HistoryPart is what an organisation used in a part of time.
type HistoryPart struct {
	Time        time.Time `json:"time" doc:"When it began."`
	Connections int64     `json:"connections" doc:"The peak number at one time."`
	Received    int64     `json:"received" doc:"Messages from clients."`
	Sent        int64     `json:"sent" doc:"Messages to clients."`
	Bytes       int64     `json:"bytes" doc:"Of MQTT and HTTP messaging, sent and received."`
	Stored      int64     `json:"stored_bytes" doc:"What was stored for clients at the end of the interval."`
	KeptIn      float64   `json:"kept_in_ms" doc:"The 99th percentile of the time to write messages to disk, server-wide; 0: none were written."`
}

// getHistory returns the last hour, day or month in equal parts, oldest first.
func (s *server) getHistory(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Over string `query:"over" enum:"hour,day,month" default:"hour" doc:"By minutes, quarters of an hour, or six hours."`
}) (*body[list[HistoryPart]], error) {
	all, _, err := s.UsageLog.Over(ctx, actor, in.org(), in.Over)
	return replyPage(all, "", err, func(p usage.Point) HistoryPart {
		return HistoryPart{Time: p.At, Connections: p.Connections, Received: p.In, Sent: p.Out, Bytes: p.Bytes, Stored: p.Stored, KeptIn: float64(p.KeptIn.Microseconds()) / 1000}
	})
}
