package api

import (
	"context"
	"io"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/incident"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func (s *server) incidentRoutes(r router) {
	get(r, "/reach", "explain-reach", "Show what a credential and those made with it could do and did", s.explainReach)
	get(r, "/incidents", "list-incidents", "List incidents, open ones first", s.listIncidents)
	create(r, "/incidents", "open-incident", "Open an incident", s.openIncident)
	single(r, "/incidents/{id}", "get-incident", "Show an incident", byID[InIncident](s.Incidents.Get, same[incident.Incident]))
	update(r, "/incidents/{id}", "update-incident", "Change an incident's lead, severity or start", s.updateIncident)
	get(r, "/incidents/{id}/dossier", "get-incident-dossier", "Show an incident's steps, timeline and reach",
		byID[InIncident](s.Incidents.Show, same[incident.Dossier]))
	act(r, "/incidents/{id}/contain", "contain-incident", "Plan or take the steps that contain an incident's credentials", s.containIncident)
	act(r, "/incidents/{id}/undo", "undo-incident-step", "Reverse one step of containment", s.undoIncidentStep)
	act(r, "/incidents/{id}/updates", "send-incident-update", "Send an update to the people affected and to the status page", s.sendIncidentUpdate)
	act(r, "/incidents/{id}/notes", "add-incident-note", "Add an internal note to the timeline", s.addIncidentNote)
	act(r, "/incidents/{id}/close", "close-incident", "Close an incident", s.closeIncident)
	get(r, "/incidents/{id}/report", "export-incident-report", "Download the signed report as a ZIP file", s.incidentReport)
}

// InIncidents says whose incidents are meant.
type InIncidents struct {
	Org auth.OrgID `query:"org" pattern:"^[a-z0-9]{6}$" patternDescription:"an organisation id" doc:"The organisation. Without it: across all organisations, for administrators only."`
}

func (in InIncidents) org() auth.OrgID { return in.Org }

// InIncident names one incident.
type InIncident struct {
	InIncidents
	ID string `path:"id" maxLength:"100"`
}

func (in InIncident) id() string { return in.ID }

func (s *server) explainReach(ctx context.Context, actor iam.Actor, in *struct {
	InIncidents
	Credential string    `query:"credential" maxLength:"300" doc:"A device id, an API key, an MQTT user name, a member's e-mail address or a certificate's serial number."`
	Since      time.Time `query:"since" doc:"Default: 24 hours before the end."`
	Until      time.Time `query:"until" doc:"Default: now."`
}) (*body[exposure.Reach], error) {
	r, err := s.Incidents.Reach.Explain(ctx, actor, in.Org, in.Credential, in.Since, in.Until)
	return &body[exposure.Reach]{Body: r}, err
}

func (s *server) listIncidents(ctx context.Context, actor iam.Actor, in *InIncidents) (*body[list[incident.Incident]], error) {
	all, err := s.Incidents.List(ctx, actor, in.Org)
	return reply(all, err, listOf(same[incident.Incident]))
}

func anIncident(x incident.Incident, err error) (*body[incident.Incident], error) {
	return &body[incident.Incident]{Body: x}, err
}

func (s *server) openIncident(ctx context.Context, actor iam.Actor, in *struct {
	InIncidents
	Body incident.NewIncident
}) (*body[incident.Incident], error) {
	return anIncident(s.Incidents.Open(ctx, actor, in.Org, in.Body))
}

// IncidentChange changes the fields that it has.
type IncidentChange struct {
	Lead     string    `json:"lead,omitempty" maxLength:"300" doc:"A member's e-mail address or id."`
	Severity string    `json:"severity,omitempty" maxLength:"20" doc:"low, medium, high or critical."`
	Since    time.Time `json:"since,omitzero" required:"false"`
}

func (s *server) updateIncident(ctx context.Context, actor iam.Actor, in *struct {
	InIncident
	Body IncidentChange
}) (*body[incident.Incident], error) {
	return anIncident(s.Incidents.Set(ctx, actor, in.Org, in.ID, in.Body.Lead, in.Body.Severity, in.Body.Since))
}

func (s *server) containIncident(ctx context.Context, actor iam.Actor, in *struct {
	InIncident
	Body incident.Measures
}) (*body[incident.Containment], error) {
	c, err := s.Incidents.Contain(ctx, actor, in.Org, in.ID, in.Body)
	return &body[incident.Containment]{Body: c}, err
}

// IncidentUndo names a step to undo.
type IncidentUndo struct {
	Step int `json:"step,omitempty" minimum:"0" doc:"0 or absent: the last one."`
}

func (s *server) undoIncidentStep(ctx context.Context, actor iam.Actor, in *struct {
	InIncident
	Body IncidentUndo
}) (*body[incident.Step], error) {
	step, err := s.Incidents.Undo(ctx, actor, in.Org, in.ID, in.Body.Step)
	return &body[incident.Step]{Body: step}, err
}

// IncidentText is an update or a note.
type IncidentText struct {
	Text string `json:"text,omitempty" maxLength:"800"`
}

type inIncidentText struct {
	InIncident
	Body IncidentText
}

func (s *server) sendIncidentUpdate(ctx context.Context, actor iam.Actor, in *inIncidentText) (*body[incident.Incident], error) {
	return anIncident(s.Incidents.Update(ctx, actor, in.Org, in.ID, in.Body.Text))
}

func (s *server) addIncidentNote(ctx context.Context, actor iam.Actor, in *inIncidentText) (*body[incident.Incident], error) {
	return anIncident(s.Incidents.Note(ctx, actor, in.Org, in.ID, in.Body.Text))
}

func (s *server) closeIncident(ctx context.Context, actor iam.Actor, in *inIncidentText) (*body[incident.Incident], error) {
	return anIncident(s.Incidents.Close(ctx, actor, in.Org, in.ID, in.Body.Text))
}

func (s *server) incidentReport(ctx context.Context, actor iam.Actor, in *InIncident) (*huma.StreamResponse, error) {
	if _, err := s.Incidents.Get(ctx, actor, in.Org, in.ID); err != nil {
		return nil, err
	}
	return s.streamed("application/zip", func(ctx context.Context, w io.Writer) error { return s.Incidents.Report(ctx, actor, in.Org, in.ID, w) }), nil
}
