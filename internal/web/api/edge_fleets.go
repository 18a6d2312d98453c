package api

import (
	"context"
	"strconv"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/edge/hub"
	"github.com/keepmq/keepmq/internal/iam"
)

func (s *server) edgeFleetRoutes(r router) {
	get(r, "/orgs/{org}/edge-fleets", "list-edge-fleets", "List fleets of edge devices",
		byOrg(s.Edge.Fleets, listOf(same[hub.EdgeFleet])))
	single(r, edgeFleet, "get-edge-fleet", "Show the progress of a fleet", byID[InEdgeFleet](s.Edge.Fleet, same[hub.EdgeFleet]))
	replace(r, edgeFleet, "apply-edge-fleet", "Create or change a fleet, and roll its template out in phases", s.applyEdgeFleet)
	remove(r, edgeFleet, "delete-edge-fleet", "Delete a fleet; its devices keep what they run",
		doByID[InEdgeFleet](s.Edge.DeleteFleet))
	act(r, edgeFleet+"/control", "control-edge-fleet", "Pause or resume a fleet, or go back to an earlier revision", s.controlEdgeFleet)
	get(r, edgeFleet+"/devices", "list-edge-fleet-devices", "List the devices of a fleet", s.listEdgeFleetDevices)
	get(r, edgeFleet+"/revisions", "list-edge-fleet-revisions", "List the revisions of a fleet's template",
		byID[InEdgeFleet](s.Edge.Revisions, listOf(same[hub.EdgeFleetRevision])))
	get(r, edgeFleet+"/revisions/{number}", "get-edge-fleet-revision", "Show a revision of a fleet's template", s.getEdgeFleetRevision)
	act(r, edgeVariables, "set-edge-variables", "Set and remove variables of edge devices", s.setEdgeVariables)
	get(r, "/orgs/{org}/edge/{device}/variables", "get-edge-variables", "Show the variables and the fleet of a device",
		byID[InEdge](s.Edge.Variables, same[hub.EdgeVariables]))
	act(r, edgePreview, "preview-edge-configuration", "Render a template for a device, without sending it", s.previewEdgeConfiguration)
	act(r, "/orgs/{org}/edge/{device}/adopt", "adopt-edge-device", "Hand a device that was configured by hand to its fleet",
		byID[InEdge](s.Edge.Adopt, same[hub.EdgeVariables]))
}

// Routes whose bodies may be larger than maxBody.
const (
	edgeFleet     = "/orgs/{org}/edge-fleets/{name}"
	edgePreview   = "/orgs/{org}/edge/{device}/preview"
	edgeVariables = "/orgs/{org}/edge-variables"
)

// InEdgeFleet names a fleet.
type InEdgeFleet struct {
	InOrg
	Name string `path:"name" maxLength:"200"`
}

func (in InEdgeFleet) id() string { return in.Name }

// EdgeTemplate is a template to preview.
type EdgeTemplate struct {
	Text string `json:"text,omitempty" doc:"YAML with variables. Default: the template of the device's fleet."`
}

// EdgeVariableChanges changes the variables of devices. If one change is wrong, none is stored.
type EdgeVariableChanges struct {
	Devices []hub.EdgeVariableChange `json:"devices,omitempty" doc:"As many as fit into 64 KiB."`
	CSV     string                   `json:"csv,omitempty" doc:"Instead of devices: up to 2 MiB with a column device, and one for each variable. An empty cell removes it."`
}

func (s *server) applyEdgeFleet(ctx context.Context, actor iam.Actor, in *struct {
	InEdgeFleet
	Body hub.EdgeFleetChange
}) (*body[hub.EdgeFleetResult], error) {
	result, err := s.Edge.ApplyFleet(ctx, actor, in.org(), in.Name, in.Body)
	return &body[hub.EdgeFleetResult]{result}, err
}

func (s *server) controlEdgeFleet(ctx context.Context, actor iam.Actor, in *struct {
	InEdgeFleet
	Body hub.EdgeFleetControl
}) (*body[hub.EdgeFleet], error) {
	x, err := s.Edge.ControlFleet(ctx, actor, in.org(), in.Name, in.Body)
	return &body[hub.EdgeFleet]{x}, err
}

func (s *server) listEdgeFleetDevices(ctx context.Context, actor iam.Actor, in *struct {
	InEdgeFleet
	InPage
	State string `query:"state" maxLength:"20" doc:"Only those in this state, or problems for all with a reason."`
}) (*body[list[hub.EdgeFleetDevice]], error) {
	all, next, err := s.Edge.FleetDevices(ctx, actor, in.org(), in.Name, in.State, iam.Page{Limit: in.Limit, After: in.After})
	return replyPage(all, next, err, same)
}

func (s *server) getEdgeFleetRevision(ctx context.Context, actor iam.Actor, in *struct {
	InEdgeFleet
	Number string `path:"number" maxLength:"20" doc:"The revision's number, or latest."`
}) (*body[hub.EdgeFleetRevision], error) {
	n, _ := strconv.ParseInt(in.Number, 10, 32)
	if n == 0 && in.Number != "latest" {
		n = -1 // gives "not found" to a caller who may ask
	}
	r, err := s.Edge.Revision(ctx, actor, in.org(), in.Name, n)
	return &body[hub.EdgeFleetRevision]{r}, err
}

func (s *server) setEdgeVariables(ctx context.Context, actor iam.Actor, in *inOrgBody[EdgeVariableChanges]) (*body[hub.EdgeVariableResult], error) {
	if in.Body.CSV != "" && len(in.Body.Devices) > 0 {
		return nil, errs.E(errs.Invalid, "give devices or csv, not both")
	}
	if in.Body.CSV != "" {
		result, err := s.Edge.ImportVariables(ctx, actor, in.org(), in.Body.CSV)
		return &body[hub.EdgeVariableResult]{result}, err
	}
	result, err := s.Edge.SetVariables(ctx, actor, in.org(), in.Body.Devices)
	return &body[hub.EdgeVariableResult]{result}, err
}

func (s *server) previewEdgeConfiguration(ctx context.Context, actor iam.Actor, in *struct {
	InEdge
	Body EdgeTemplate
}) (*body[EdgeConfiguration], error) {
	text, err := s.Edge.Preview(ctx, actor, in.org(), in.Device, in.Body.Text)
	return &body[EdgeConfiguration]{EdgeConfiguration{Text: text}}, err
}
