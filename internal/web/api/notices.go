package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/incident"
)

func (s *server) noticeRoutes(r router) {
	get(r, "/server/notices", "list-server-notices", "List the operator's current notices", byCaller(s.Incidents.Notices, listOf(same[incident.ServerNotice])))
	create(r, "/server/notices", "create-server-notice", "Give notice to all organisations", s.createNotice)
	remove(r, "/server/notices/{id}", "delete-server-notice", "End a notice early", s.deleteNotice)
}

// NewServerNotice is a notice from the operator to all organisations.
type NewServerNotice struct {
	Text  string    `json:"text" maxLength:"800"`
	Until time.Time `json:"until" doc:"The console shows it until then; at most 90 days from now."`
	Mail  bool      `json:"mail,omitempty" doc:"Also send it to the owners of all organisations."`
}

func (s *server) createNotice(ctx context.Context, actor iam.Actor, in *struct{ Body NewServerNotice }) (*body[incident.ServerNotice], error) {
	n, err := s.Incidents.CreateNotice(ctx, actor, in.Body.Text, in.Body.Until, in.Body.Mail)
	return reply(n, err, same[incident.ServerNotice])
}

func (s *server) deleteNotice(ctx context.Context, actor iam.Actor, in *struct {
	ID string `path:"id" maxLength:"100"`
}) error {
	return s.Incidents.DeleteNotice(ctx, actor, in.ID)
}
