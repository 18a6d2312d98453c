package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func (s *server) serviceRoutes(r router) {
	get(r, "/orgs/{org}/services", "list-services", "List service accounts", byOrg(s.registry.Members.Services, listOf(service)))
	single(r, "/orgs/{org}/services/{service}", "get-service", "Show a service account", s.getService)
	replace(r, "/orgs/{org}/services/{service}", "put-service", "Make a service account, or change what its API keys may do", s.putService)
	update(r, "/orgs/{org}/services/{service}", "update-service", "Disable or enable a service account with all its API keys", s.updateService)
	remove(r, "/orgs/{org}/services/{service}", "delete-service", "Delete a service account that has no API keys",
		doByID[InService](s.registry.Members.DeleteService))
}

// Service is a service account.
type Service struct {
	ID string `json:"id"`
	ServiceGives
	Disabled bool      `json:"disabled"`
	Created  time.Time `json:"created"`
}

// ServiceGives is what a service account is for, and what its API keys may do.
type ServiceGives struct {
	Description string   `json:"description,omitempty" maxLength:"200"`
	Role        string   `json:"role" minLength:"1" maxLength:"36" doc:"The most that its API keys may do. You cannot grant rights that you lack."`
	Limited     bool     `json:"limited,omitempty" doc:"Limit its rights to the devices in groups."`
	Groups      []string `json:"groups,omitempty" maxItems:"10" doc:"Resource groups. Not in lists."`
}

func service(x records.Service) Service {
	return Service{ID: x.ID, ServiceGives: ServiceGives{x.Description, x.Role, x.Limited, x.Groups}, Disabled: x.Disabled, Created: utc(x.Created)}
}

type InService struct {
	InOrg
	Service string `path:"service" minLength:"1" maxLength:"36" doc:"The service account."`
}

func (in InService) id() string { return in.Service }

func (s *server) getService(ctx context.Context, actor iam.Actor, in *InService) (*body[Service], error) {
	x, err := s.registry.Members.Service(ctx, actor, in.org(), in.Service)
	return reply(x, err, service)
}

func (s *server) putService(ctx context.Context, actor iam.Actor, in *struct {
	InService
	Body ServiceGives
}) (*body[Service], error) {
	x, err := s.registry.Members.PutService(ctx, actor, records.Service{Org: in.org(), ID: in.Service, Description: in.Body.Description,
		Role: in.Body.Role, Limited: in.Body.Limited, Groups: in.Body.Groups})
	return reply(x, err, service)
}

func (s *server) updateService(ctx context.Context, actor iam.Actor, in *struct {
	InService
	Body disable
}) (*body[Service], error) {
	if err := s.registry.Members.SetServiceDisabled(ctx, actor, in.org(), in.Service, in.Body.Disabled); err != nil {
		return nil, err
	}
	return s.getService(ctx, actor, &in.InService)
}
