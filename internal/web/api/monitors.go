package api

import (
	"context"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/applications"
)

func (s *server) monitorRoutes(r router) {
	get(r, "/monitors", "list-monitors", "List the programs that read the installation's metrics",
		byCaller(s.registry.Applications.Monitors, listOf(monitor)))
	create(r, "/monitors", "create-monitor", "Let a program read the installation's metrics; its token is shown once", s.createMonitor)
	remove(r, "/monitors/{name}", "delete-monitor", "Revoke a metrics token", s.deleteMonitor)
}

// Monitor is a program that reads the metrics.
type Monitor struct {
	Name    string     `json:"name"`
	Created time.Time  `json:"created"`
	Used    *time.Time `json:"used,omitempty" doc:"When it was last used, to the hour; absent: never."`
}

// MonitorWithToken is a new monitor.
type MonitorWithToken struct {
	Monitor
	Token string `json:"token" doc:"For the header Authorization: Bearer of GET /metrics. Shown this once."`
}

func monitor(m applications.Monitor) Monitor {
	return Monitor{Name: m.Name, Created: utc(m.Created), Used: optional(m.Used)}
}

func (s *server) createMonitor(ctx context.Context, actor iam.Actor, in *struct {
	Body struct {
		Name string `json:"name" minLength:"1" maxLength:"36" doc:"What it is called, for example prometheus."`
	}
}) (*created[MonitorWithToken], error) {
	m, token, err := s.registry.Applications.CreateMonitor(ctx, actor, in.Body.Name)
	if err != nil {
		return nil, err
	}
	return &created[MonitorWithToken]{Location: base + "/monitors/" + url.PathEscape(m.Name),
		Body: MonitorWithToken{Monitor: monitor(m), Token: token.Reveal()}}, nil
}

func (s *server) deleteMonitor(ctx context.Context, actor iam.Actor, in *struct {
	Name string `path:"name" minLength:"1" maxLength:"36" doc:"The monitor."`
}) error {
	return s.registry.Applications.DeleteMonitor(ctx, actor, in.Name)
}
