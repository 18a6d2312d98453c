package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/ota/rollout"
)

func (s *server) rolloutRoutes(r router) {
	get(r, "/orgs/{org}/rollouts", "list-rollouts", "List rollouts, open ones first", s.listRollouts)
	create(r, "/orgs/{org}/rollouts", "start-rollout", "Start a rollout", byBody(s.Rollouts.Start, same[rollout.Rollout]))
	act(r, "/orgs/{org}/rollout-preview", "preview-rollout", "Show what a rollout would do, without starting it",
		byBody(s.Rollouts.Preview, rolloutPreviewOf))
	get(r, "/orgs/{org}/rollouts/{id}", "get-rollout", "Show the progress of a rollout",
		byID[InOrgItem](s.Rollouts.Get, same[rollout.Rollout]))
	act(r, "/orgs/{org}/rollouts/{id}/control", "control-rollout", "Pause, resume, roll back or cancel a rollout", s.controlRollout)
	get(r, "/orgs/{org}/rollouts/{id}/devices", "list-rollout-devices", "List the devices of a rollout", s.listRolloutDevices)
	get(r, "/orgs/{org}/devices/{type}/{id}/software", "list-device-software", "List the versions of artifacts that a device runs",
		byDevice(s.Rollouts.SoftwareOf, listOf(deviceSoftwareOf)))
}

type (
	// RolloutControl is an order to a rollout.
	RolloutControl rollout.Control
	// RolloutDevice is one device of a rollout.
	RolloutDevice rollout.Target
	// DeviceSoftware is the version of an artifact that a device runs.
	DeviceSoftware rollout.Software
)

func deviceSoftwareOf(x rollout.Software) DeviceSoftware { return DeviceSoftware(x) }

func (s *server) listRollouts(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Limit int `query:"limit" minimum:"1" maximum:"1000" default:"30" doc:"The maximum number of results."`
}) (*body[list[rollout.Rollout]], error) {
	all, err := s.Rollouts.List(ctx, actor, in.org(), in.Limit)
	return reply(all, err, listOf(same[rollout.Rollout]))
}

// RolloutPreview says what a plan would do if it were started now.
type RolloutPreview rollout.Preview

func rolloutPreviewOf(preview rollout.Preview) RolloutPreview { return RolloutPreview(preview) }

func (s *server) controlRollout(ctx context.Context, actor iam.Actor, in *struct {
	InOrgItem
	Body RolloutControl
}) (*body[rollout.Rollout], error) {
	r, err := s.Rollouts.Control(ctx, actor, in.org(), in.ID, rollout.Control(in.Body))
	return &body[rollout.Rollout]{r}, err
}

func (s *server) listRolloutDevices(ctx context.Context, actor iam.Actor, in *struct {
	InOrgItem
	InPage
	State string `query:"state" doc:"Only devices in this state; problems selects those with a reason."`
}) (*body[list[RolloutDevice]], error) {
	all, next, err := s.Rollouts.Targets(ctx, actor, in.org(), in.ID, in.State, in.page())
	return newList(all, next, func(t rollout.Target) RolloutDevice { return RolloutDevice(t) }), err
}
