package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
)

func (s *server) auditRetentionRoutes(r router) {
	single(r, "/audit/retention", "get-audit-retention", "Show how long audit records are kept", s.auditRetention)
	update(r, "/audit/retention", "update-audit-retention", "Set how long audit records are kept", s.updateAuditRetention)
}

// AuditRetention says for how long the texts of audit records are kept.
type AuditRetention struct {
	Days    int  `json:"days" doc:"The retention in effect, in days; 0: forever. Hashes are always kept, so the remaining entries can be verified."`
	Set     *int `json:"set" doc:"What is set here; null: nothing."`
	Default int  `json:"default" doc:"What is configured for this server."`
}

// AuditRetentionChange changes it.
type AuditRetentionChange struct {
	Days *int `json:"days" nullable:"true" required:"true" doc:"30 to 36500; 0: forever; null: the server's default. Older entries are permanently removed within an hour."`
}

func (s *server) auditRetention(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[AuditRetention], error) {
	set, err := s.registry.Orgs.AuditDays(ctx, actor)
	if err != nil {
		return nil, err
	}
	out := AuditRetention{Days: s.keepDays, Set: set, Default: s.keepDays}
	if set != nil {
		out.Days = *set
	}
	return &body[AuditRetention]{Body: out}, nil
}

func (s *server) updateAuditRetention(ctx context.Context, actor iam.Actor, in *struct {
	Body AuditRetentionChange
}) (*body[AuditRetention], error) {
	if err := s.registry.Orgs.SetAuditDays(ctx, actor, in.Body.Days); err != nil {
		return nil, err
	}
	return s.auditRetention(ctx, actor, nil)
}
