package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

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

func (s *server) listServices(ctx context.Context, actor iam.Actor, in *InOrg) (*body[list[Service]], error) {
	all, err := s.registry.Members.Services(ctx, actor, in.org())
	if err != nil {
		return nil, err
	}
	return newList(all, "", service), nil
}

func (s *server) getService(ctx context.Context, actor iam.Actor, in *InService) (*body[Service], error) {
	x, err := s.registry.Members.Service(ctx, actor, in.org(), in.Service)
	if err != nil {
		return nil, err
	}
	return &body[Service]{Body: service(x)}, nil
}

func (s *server) putService(ctx context.Context, actor iam.Actor, in *struct {
	InService
	Body ServiceGives
}) (*body[Service], error) {
	x, err := s.registry.Members.PutService(ctx, actor, records.Service{Org: in.org(), ID: in.Service, Description: in.Body.Description,
		Role: in.Body.Role, Limited: in.Body.Limited, Groups: in.Body.Groups})
	if err != nil {
		return nil, err
	}
	return &body[Service]{Body: service(x)}, nil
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

func (s *server) deleteService(ctx context.Context, actor iam.Actor, in *InService) error {
	return s.registry.Members.DeleteService(ctx, actor, in.org(), in.Service)
}
