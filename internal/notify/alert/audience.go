package alert

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// An Audience is everybody whom an organisation's alerts reach as things are.
type Audience []recipient

type recipient struct {
	name  string
	least Severity
}

// Of names those who are told of an alert of some severity.
func (all Audience) Of(severity Severity) (names []string) {
	for _, r := range all {
		if severity.atLeast(r.least) {
			names = append(names, r.name)
		}
	}
	return names
}

// Audience returns who would be told now. It leaves out disabled webhooks, and whoever cannot get e-mail.
func (s *Service) Audience(ctx context.Context, a iam.Actor, org auth.OrgID) (all Audience, err error) {
	hooks, err := s.AllWebhooks(ctx, a, org)
	if err != nil {
		return nil, err
	}
	for _, h := range hooks {
		if !h.Disabled {
			all = append(all, recipient{"the webhook " + h.Name, h.Severity})
		}
	}
	if !s.Mail.Ready() {
		return all, nil
	}
	list, err := s.Emails(ctx, a, org)
	if err != nil {
		return nil, err
	}
	for _, address := range list.Addresses {
		all = append(all, recipient{address, Low})
	}
	if len(s.Recipients) > 0 {
		all = append(all, recipient{"the server's operator", Low})
	}
	members, err := s.subscribers(ctx, a, org)
	return append(all, members...), err
}

// subscribers returns the members who have subscribed, and pass the check that sendPerson makes.
func (s *Service) subscribers(ctx context.Context, a iam.Actor, org auth.OrgID) (all Audience, err error) {
	members, err := s.Told(ctx, a, org)
	if err != nil {
		return nil, err
	}
	for _, m := range members {
		_, err := s.Access.AlertReader(ctx, org, m.Person)
		if code := errs.CodeOf(err); code == errs.NotFound || code == errs.Denied {
			continue
		}
		if err != nil {
			return nil, err
		}
		if m.Often == Daily {
			m.Name += " (only once a day)"
		}
		all = append(all, recipient{m.Name, m.Severity})
	}
	return all, nil
}
