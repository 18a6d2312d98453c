package api

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/operations/orgconfig"
)

func (s *server) configurationRoutes(r router) {
	get(r, "/orgs/{org}/configuration", "dump-configuration", "Show the configuration of an organisation as a YAML file",
		byOrg(s.Configuration.Dump, same[orgconfig.ConfigurationDump]))
	get(r, "/orgs/{org}/configuration/schema", "get-configuration-schema", "Show the JSON Schema of configuration files",
		byOrg(s.Configuration.EditorSchema, func(text json.RawMessage) ConfigurationSchema { return ConfigurationSchema{string(text)} }))
	get(r, "/orgs/{org}/configuration/items", "list-configured-items", "List what comes from configuration files", s.listConfiguredItems)
	act(r, configurationPlan, "plan-configuration", "Check configuration files, and show what applying them would change", s.planConfiguration)
	act(r, configurationApply, "apply-configuration", "Make the next changes of a plan", s.applyConfiguration)
}

// Routes whose bodies may be larger than maxBody.
const (
	configurationPlan  = "/orgs/{org}/configuration/plan"
	configurationApply = "/orgs/{org}/configuration/apply"
)

// ConfigurationSchema describes configuration files to an editor.
type ConfigurationSchema struct {
	Text string `json:"text" doc:"A JSON Schema."`
}

// ConfigurationFiles are the files of a configuration, with the values that they refer to.
type ConfigurationFiles orgconfig.Input

// ConfigurationOrder asks for the changes of a plan.
type ConfigurationOrder struct {
	ConfigurationFiles
	Changes string `json:"changes" doc:"The ids of the plan's changes, separated by blanks. If any other change is needed now, none is made."`
}

func (s *server) listConfiguredItems(ctx context.Context, actor iam.Actor, in *InOrg) (*body[list[orgconfig.ConfiguredItem]], error) {
	items, err := s.Configuration.Items(ctx, actor, in.org())
	return replyPage(items, "", err, same)
}

func (s *server) planConfiguration(ctx context.Context, actor iam.Actor, in *inOrgBody[ConfigurationFiles]) (*body[orgconfig.ConfigurationPlan], error) {
	plan, err := s.Configuration.Plan(ctx, actor, in.org(), orgconfig.Input(in.Body))
	return reply(plan, err, same)
}

func (s *server) applyConfiguration(ctx context.Context, _ iam.Actor, in *inOrgBody[ConfigurationOrder]) (*body[orgconfig.ConfigurationResult], error) {
	request := requestOf(ctx).raw.WithContext(ctx)
	caller := func() (iam.Actor, error) { return s.caller(request) }
	result, err := s.Configuration.Apply(ctx, caller, in.org(), orgconfig.Input(in.Body.ConfigurationFiles), strings.Fields(in.Body.Changes))
	return reply(result, err, same)
}
