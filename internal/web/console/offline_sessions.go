package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/operations/queueadmin"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// An offlinePage finds abandoned sessions, and offers to delete them.
type offlinePage struct {
	frame
	said
	For, User input
	Found     *queueadmin.Offline // nil: nothing was asked, or it was refused
	Examples  []offlineRow
}

type offlineRow struct {
	engine.Queue
	Owner, Client string // safe to show
}

// offlineSessions shows what a deletion with the form's filter would end.
func (s *server) offlineSessions(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) error {
	f, err := s.ofOrg(r, actor)
	if err != nil {
		return err
	}
	if err := s.registry.Access.May(r.Context(), actor, f.Org.ID, rbac.OrgWrite, rbac.WholeOrg); err != nil {
		return err
	}
	p := offlinePage{
		frame: f, said: what,
		For:  input{Name: "for", Label: "Offline for at least", Value: r.FormValue("for"), Optional: true, Example: "7 days"},
		User: input{Name: "user", Label: "MQTT user", Value: r.FormValue("user"), Optional: true},
	}
	if r.Method == http.MethodPost || !r.Form.Has("for") {
		return s.render(w, r, p.status(), "offline_sessions.html", p)
	}
	found, err := s.deleteOffline(r, actor, f.Org.ID, true)
	if err != nil {
		if err := p.refused(err); err != nil {
			return err
		}
		return s.render(w, r, p.status(), "offline_sessions.html", p)
	}
	p.Found = &found
	for _, q := range found.Fullest {
		p.Examples = append(p.Examples, offlineRow{Queue: q, Owner: principalWords(q.Session.Owner), Client: visible(topic.Clip(queueadmin.Client(q)))})
	}
	return s.render(w, r, p.status(), "offline_sessions.html", p)
}

func (s *server) deleteOfflineSessions(r *http.Request, actor iam.Actor, org auth.OrgID) error {
	_, err := s.deleteOffline(r, actor, org, false)
	return err
}

// deleteOffline deletes or, with dryRun, describes the sessions that the form selects.
func (s *server) deleteOffline(r *http.Request, actor iam.Actor, org auth.OrgID, dryRun bool) (queueadmin.Offline, error) {
	filter := queueadmin.OfflineFilter{User: r.FormValue("user")}
	if text := strings.TrimSpace(r.FormValue("for")); text != "" {
		period, err := quota.ParsePeriod(text)
		if err != nil {
			return queueadmin.Offline{}, errs.E(errs.Invalid, "%s", err.Error())
		}
		filter.For = period
	}
	return s.Queues.DeleteOffline(r.Context(), actor, org, filter, dryRun)
}
