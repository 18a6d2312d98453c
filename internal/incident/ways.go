package incident

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/ota/rollout"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

// A Way says how containment stops one kind of thing that outlasts the credential which set it
// up. audit.Opens names the kinds. A plan leaves a kind without a Way to a person.
type Way struct {
	// Open reports whether the thing is at work. It returns sql.ErrNoRows for one that is gone.
	Open func(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (bool, error)
	// SetDisabled stops it so that this can be undone, and Cancel for good. A Way has at most
	// one of them, which writes exactly one audit record as a.
	SetDisabled func(ctx context.Context, a iam.Actor, org auth.OrgID, id string, disabled bool) error
	Cancel      func(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error
	// Loss says what disabling it loses for good, if anything.
	Loss string
	// Review says that what it has done so far stays, so a person must look at it too.
	Review bool
	// Users is SQL that selects, as KIND:ID, what works through the thing $2 of the organisation $1.
	// Those are stopped as if the credential had set them up.
	Users string
}

// Query returns a Way's Open for SQL that takes the organisation and the id.
func Query(q string) func(context.Context, *store.Tx, auth.OrgID, string) (bool, error) {
	return func(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (open bool, err error) {
		err = tx.QueryRowContext(ctx, q, org, id).Scan(&open)
		return open, err
	}
}

// AddWays adds the kinds of a package that this one cannot import. Call it before the first request.
func (s *Service) AddWays(ways map[string]Way) { maps.Copy(s.ways, ways) }

func (s *Service) ownWays() map[string]Way {
	r := s.Registry
	return map[string]Way{
		"authority":        {Open: Query(records.EnabledQuery("authority")), SetDisabled: s.setAuthorityDisabled},
		"issuer":           {Open: Query(records.EnabledQuery("issuer")), SetDisabled: s.setIssuerDisabled},
		"sign-in-app":      {Open: Query(records.EnabledQuery("sign-in-app")), SetDisabled: r.OAuth.SetSignInAppDisabled},
		"sign-in-provider": {Open: Query(records.EnabledQuery("sign-in-provider")), SetDisabled: r.People.SetSignInProviderDisabled},
		"bridge":           {Open: Query(records.EnabledQuery("bridge")), SetDisabled: r.Applications.SetBridgeDisabled},
		"webhook":          {Open: Query(alert.WebhookEnabled), SetDisabled: s.setWebhookDisabled},
		"alert-email":      {Open: alert.GetsEmails, SetDisabled: s.setEmailRemoved},
		"rollout":          {Open: Query(rollout.IsRunning), SetDisabled: s.Rollouts.SetPaused, Review: true},
		"artifact":         {Open: Query(artifact.IsAvailable), SetDisabled: s.setQuarantined, Review: true},

		"batch":          {Open: Query(records.EnabledQuery("batch")), Cancel: r.Enrolment.EndBatch},
		"invitation":     {Open: Query(records.EnabledQuery("invitation")), Cancel: r.People.Uninvite},
		"monitor":        {Open: Query(records.EnabledQuery("monitor")), Cancel: s.deleteMonitor},
		"support-access": {Open: r.Members.SupportOpen, Cancel: r.Members.EndSupport},
		"download-token": {Open: Query(artifact.TokenExists), Cancel: s.Artifacts.DeleteToken},
		"dashboard-link": {Open: Query(dashboard.LinkExists), Cancel: s.Dashboards.WithdrawLink},
		"request":        {Open: Query(mgmt.RequestPending), Cancel: s.Manage.Cancel},
	}
}

// withUsers adds to exposed what works through any of them.
func (s *Service) withUsers(ctx context.Context, org auth.OrgID, exposed []exposure.Exposure) ([]exposure.Exposure, error) {
	for _, e := range exposed {
		kind, id, _ := strings.Cut(e.Credential, ":")
		if s.ways[kind].Users == "" {
			continue
		}
		var users []string
		err := s.DB.View(scoped(ctx, org), func(tx *store.Tx) (err error) {
			users, err = store.Column[string](ctx, tx, s.ways[kind].Users, org, id)
			return err
		})
		if err != nil {
			return nil, outage.Wrap(err)
		}
		for _, user := range users {
			if !slices.ContainsFunc(exposed, func(known exposure.Exposure) bool { return known.Credential == user }) {
				exposed = append(exposed, exposure.Exposure{Credential: user})
			}
		}
	}
	return exposed, nil
}

func (s *Service) setAuthorityDisabled(ctx context.Context, a iam.Actor, org auth.OrgID, id string, disabled bool) error {
	_, err := s.Registry.Authorities.UpdateAuthority(ctx, a, org, id, authorities.AuthorityChange{Active: new(!disabled)})
	return err
}

func (s *Service) setIssuerDisabled(ctx context.Context, a iam.Actor, org auth.OrgID, name string, disabled bool) error {
	edit := func(o *credentials.IssuerOptions) { o.Disabled = disabled }
	_, err := s.Registry.Credentials.UpdateIssuer(ctx, a, credentials.Issuer{Org: org, Name: name}, edit)
	return err
}

func (s *Service) setWebhookDisabled(ctx context.Context, a iam.Actor, org auth.OrgID, id string, disabled bool) error {
	_, err := s.Alerts.UpdateWebhook(ctx, a, org, id, alert.WebhookChange{Disabled: &disabled})
	return err
}

func (s *Service) setEmailRemoved(ctx context.Context, a iam.Actor, org auth.OrgID, address string, removed bool) error {
	list, err := s.Alerts.Emails(ctx, a, org)
	if err != nil {
		return err
	}
	addresses := slices.DeleteFunc(list.Addresses, func(other string) bool { return other == address })
	if !removed {
		addresses = append(addresses, address)
	}
	_, err = s.Alerts.SetEmails(ctx, a, org, addresses)
	return err
}

func (s *Service) setQuarantined(ctx context.Context, a iam.Actor, org auth.OrgID, id string, quarantined bool) (err error) {
	name, version, _ := strings.Cut(id, "@")
	if quarantined {
		_, err = s.Artifacts.Quarantine(ctx, a, org, name, version, lockReason)
	} else {
		_, err = s.Artifacts.Release(ctx, a, org, name, version)
	}
	return err
}

func (s *Service) deleteMonitor(ctx context.Context, a iam.Actor, _ auth.OrgID, name string) error {
	return s.Registry.Applications.DeleteMonitor(ctx, a, name)
}
