package alert

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const (
	providerRule        = "signin.provider"
	providerCheckRule   = "signin.check"
	providerAddressRule = "signin.address"
	// providerPrefix and a provider's name are the subject of its alerts.
	providerPrefix = "provider:"
)

// ProviderFailed raises the alert that single sign-on through a provider fails.
func (s *Service) ProviderFailed(ctx context.Context, org auth.OrgID, name, reason string) error {
	summary := fmt.Sprintf("Single sign-on through %q fails: %s.", name, reason)
	return s.Raise(ctx, Alert{Org: org, Rule: providerRule, Subject: providerPrefix + name, Summary: summary})
}

// ProviderWorked resolves the alert of ProviderFailed, if there is one.
func (s *Service) ProviderWorked(ctx context.Context, org auth.OrgID, name string) error {
	return s.Resolve(ctx, Alert{Org: org, Rule: providerRule, Subject: providerPrefix + name})
}

// providerInUse is the Check that ends the alert about a provider that was disabled or deleted.
func (s *Service) providerInUse(ctx context.Context, a Alert) (bool, error) {
	names, err := s.People.SignInNames(ctx, a.Org)
	return slices.Contains(names, strings.TrimPrefix(a.Subject, providerPrefix)), err
}

// ProviderChecked raises the alert that a provider's members cannot be checked with it. If failure is "", it resolves that alert.
func (s *Service) ProviderChecked(ctx context.Context, org auth.OrgID, name, failure string) error {
	a := Alert{Org: org, Rule: providerCheckRule, Subject: providerPrefix + name}
	if failure == "" {
		return s.Resolve(ctx, a)
	}
	a.Summary = fmt.Sprintf("Members cannot be checked with the sign-in provider %q: %s.", name, failure)
	return s.Raise(ctx, a)
}

// ProviderLeftOutAddress raises the alert that members from a provider have no address, if that is so. sent says
// that the provider has sent an address, but has not called it verified.
func (s *Service) ProviderLeftOutAddress(ctx context.Context, org auth.OrgID, name string, sent bool) error {
	count, err := s.People.WithoutAddress(ctx, org, name)
	if err != nil || count == 0 {
		return err
	}
	cause := "sends no e-mail address; add the scope email"
	if sent {
		cause = "does not say that an e-mail address is verified; have it send email_verified, or at Microsoft Entra the optional claim xms_edov"
	}
	summary := fmt.Sprintf("Members from single sign-on (%d) have no address, and get no e-mail. The provider %q %s.", count, name, cause)
	return s.Raise(ctx, Alert{Org: org, Rule: providerAddressRule, Subject: providerPrefix + name, Summary: summary})
}

// addressesMissing is the Check that ends the alert of ProviderLeftOutAddress.
func (s *Service) addressesMissing(ctx context.Context, a Alert) (bool, error) {
	count, err := s.People.WithoutAddress(ctx, a.Org, strings.TrimPrefix(a.Subject, providerPrefix))
	return count > 0, err
}
