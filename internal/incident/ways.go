package incident

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// AddWays registers the kinds of credentials that a service can stop. Call it before the first request.
func (s *Service) AddWays(ways containment.Ways) { maps.Copy(s.ways, ways) }

// withUsers adds to exposed the credentials that depend on one of its entries.
func (s *Service) withUsers(ctx context.Context, org auth.OrgID, exposed []exposure.Exposure) ([]exposure.Exposure, error) {
	for _, e := range exposed {
		kind, id, _ := strings.Cut(e.Credential, ":")
		if s.ways[kind].Users == "" {
			continue
		}
		users, err := store.Column[string](scoped(ctx, org), s.DB, s.ways[kind].Users, org, id)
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

// CanStop reports whether a service has added a way for a kind.
func (s *Service) CanStop(kind string) bool { return s.ways[kind].Open != nil }
