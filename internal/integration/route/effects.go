package route

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// This file says what an edit does to a route's backlog. The command, the console and diff all show these sentences.

// An edit is a change of a route, together with the route's present backlog.
type edit struct {
	name            string
	before, after   Spec
	choice          string // Change.Backlog
	otherDevices    bool
	waiting, failed int64
	stalled         bool // the route is not delivering
}

// Effects says in sentences what Update would do to the messages that wait or have failed. It changes nothing.
func (s *Service) Effects(ctx context.Context, a iam.Actor, org auth.OrgID, name string, change Change) ([]string, error) {
	_, r, err := s.own(ctx, a, org, name)
	if err != nil {
		return nil, err
	}
	before, after, err := s.plansOf(ctx, r, change)
	if err != nil {
		return nil, err
	}
	owner, err := s.ownerAfter(ctx, a, r, before, after, change)
	if err != nil {
		return nil, err
	}
	return s.effects(ctx, r, owner, before, after, change.Backlog), nil
}

func (s *Service) effects(ctx context.Context, r *record, owner iam.StoredActor, before, after *plan, choice string) []string {
	status, err := s.cfg.Runner.Status(ctx, r.key)
	if err != nil { // an outage must not keep anybody from mending the route
		return []string{"The backlog cannot be counted now. What waits there stays, unless --backlog " + ApplyBacklog + " leaves it out."}
	}
	return edit{
		name: r.name, before: before.spec, after: after.spec, choice: choice, otherDevices: !r.devices().equal(devicesIn(owner.Reach.Held())),
		waiting: status.Lag, failed: status.Failed, stalled: r.paused || status.Failing,
	}.effects()
}

// impact is the resource.Section.Impact of routes.
func impact(ctx context.Context, api resource.API, c resource.Change) ([]string, error) {
	if c.Before == nil {
		return nil, nil
	}
	var route client.Route
	if err := api.Call(ctx, http.MethodGet, c.Before.Path("/routes/{name}"), nil, &route); err != nil {
		return nil, err
	}
	status := route.Status
	if c.After == nil {
		return deletionEffects(route), nil
	}
	return edit{
		name: route.Name, before: specIn(c.Before), after: specIn(c.After),
		waiting: status.Lag, failed: status.Failed, stalled: status.State != "running",
	}.effects(), nil
}

func specIn(fields resource.Object) Spec {
	return Spec{
		From: fields.Text("from"), To: fields.Text("to"), Where: fields.Text("where"), Transform: fields.Text("transform"),
		Options: destination.Options{Table: fields.Text("table"), Layout: fields.Text("layout")},
	}
}

func deletionEffects(route client.Route) []string {
	var all resource.Sentences
	if strings.Contains(route.From, "://") {
		all.Add(route.Status.Lag, "record", "%s would stay unread in Kafka.")
	} else {
		all.Add(route.Status.Lag, "waiting message", "%s would be discarded.")
	}
	all.Add(route.Status.Failed, "failed message", "%s would be discarded.")
	return all
}

func (e edit) effects() []string {
	var all resource.Sentences
	if strings.Contains(e.before.From, "://") {
		all = e.onRecords()
	} else {
		for _, effect := range e.onWaiting() {
			all.Add(e.waiting, "waiting message", "%s %s", effect)
		}
	}
	if e.before.Where != e.after.Where {
		all.Add(e.failed, "failed message", "%s will get only the new settings. A retry discards those that the condition leaves out.")
	}
	return all
}

// onRecords is for a route from Kafka, which cannot count its unread records.
func (e edit) onRecords() []string {
	switch {
	case !e.stalled:
		return nil
	case e.before.From != e.after.From:
		return []string{"If that is another topic or cluster, the records that wait in the earlier one will stay unread."}
	case e.before.Where != e.after.Where, e.before.Transform != e.after.Transform, e.before.To != e.after.To:
		return []string{"The records that wait in Kafka will get only the new settings. Those that the condition leaves out will not be read again."}
	}
	return nil
}

// onWaiting returns the predicates of sentences about the waiting messages.
func (e edit) onWaiting() []string {
	all := e.ofExpressions()
	if e.before.From != e.after.From {
		all = append(all, "from the earlier topics will still be delivered.")
	}
	if e.before.To != e.after.To || e.before.Options.Table != e.after.Options.Table {
		all = append(all, "will go to the new destination.")
	}
	switch was, is := e.before.Options.Layout == destination.Readings, e.after.Options.Layout == destination.Readings; {
	case is && !was:
		all = append(all, "will be stored as readings. Those that have none will go to the list of failed messages.")
	case was && !is:
		all = append(all, "will be stored as messages, and not as readings.")
	}
	if e.otherDevices {
		all = append(all, "will be delivered for the new choice of devices. Those of other devices will be left out.")
	}
	return all
}

func (e edit) ofExpressions() (all []string) {
	switch e.choice {
	case ApplyBacklog:
		return []string{"will get only the new condition and transformation. Those that the condition leaves out will be discarded."}
	case KeepBacklog:
		return []string{"will keep the earlier condition and transformation."}
	}
	command := fmt.Sprintf("keepmq route set %s --backlog", e.name)
	if e.before.Where != e.after.Where {
		all = append(all, fmt.Sprintf("will be kept: those that the new condition leaves out will still be delivered under the earlier one. "+
			"To discard those, use `%s %s`.", command, ApplyBacklog))
	}
	if e.before.Transform != e.after.Transform {
		all = append(all, fmt.Sprintf("will get the new transformation, or the earlier one if that fails or finds no field. "+
			"If the new one is not meant for them, use `%s %s`.", command, KeepBacklog))
	}
	return all
}
