package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func (s *server) clientLimitRoutes(r router) {
	get(r, "/orgs/{org}/client-limits", "list-client-limits", "List the API keys, MQTT users and bridges that have limits of their own",
		byPage(s.registry.Limits.Clients, clientLimitsOf))
	update(r, "/orgs/{org}/apps/{key}/limits", "update-app-limits", "Set or unset client.queue_full for one API key", s.updateAppLimits)
	update(r, "/orgs/{org}/users/{name}/limits", "update-user-limits", "Set or unset client.queue_full for one MQTT user", s.updateUserLimits)
	single(r, "/orgs/{org}/bridges/{name}/limits", "list-bridge-limits", "Show a bridge's limits and usage", s.listBridgeLimits)
	update(r, "/orgs/{org}/bridges/{name}/limits", "update-bridge-limits", "Set or unset client.queue_full for one bridge", s.updateBridgeLimits)
}

// ClientLimits has the limits that are set for one client alone.
type ClientLimits struct {
	Kind   string         `json:"kind" enum:"application,user,bridge"`
	Name   string         `json:"name" doc:"The API key, or the name of the MQTT user or the bridge."`
	Limits map[string]any `json:"limits" doc:"Values by limit name."`
}

func clientLimitsOf(c limits.Client) ClientLimits {
	kind, name := c.Name()
	return ClientLimits{Kind: kind, Name: name, Limits: c.Limits.Map()}
}

// updateClientLimits changes the limits of one client, and returns the limits that then apply to it.
func (s *server) updateClientLimits(ctx context.Context, actor iam.Actor, p auth.Principal, change LimitChange) (*body[list[Limit]], error) {
	if err := s.registry.Limits.SetClientLimits(ctx, actor, p, change); err != nil {
		return nil, err
	}
	return s.clientLimits(ctx, actor, p)
}

func (s *server) updateAppLimits(ctx context.Context, actor iam.Actor, in *struct {
	InApp
	Body LimitChange `doc:"Values by limit name; null unsets a limit."`
}) (*body[list[Limit]], error) {
	return s.updateClientLimits(ctx, actor, auth.Principal{Org: in.org(), Kind: auth.Application, ID: in.Key}, in.Body)
}

func (s *server) updateUserLimits(ctx context.Context, actor iam.Actor, in *struct {
	InUser
	Body LimitChange `doc:"Values by limit name; null unsets a limit."`
}) (*body[list[Limit]], error) {
	return s.updateClientLimits(ctx, actor, auth.Principal{Org: in.org(), Kind: auth.User, ID: in.Name}, in.Body)
}

func (s *server) listBridgeLimits(ctx context.Context, actor iam.Actor, in *InBridge) (*body[list[Limit]], error) {
	b, err := s.registry.Applications.Bridge(ctx, actor, in.org(), in.Name)
	if err != nil {
		return nil, err
	}
	return s.clientLimits(ctx, actor, b.Principal())
}

func (s *server) updateBridgeLimits(ctx context.Context, actor iam.Actor, in *struct {
	InBridge
	Body LimitChange `doc:"Values by limit name; null unsets a limit."`
}) (*body[list[Limit]], error) {
	b, err := s.registry.Applications.Bridge(ctx, actor, in.org(), in.Name)
	if err != nil {
		return nil, err
	}
	return s.updateClientLimits(ctx, actor, b.Principal(), in.Body)
}
