package automation

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/schedule"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/containment"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "automation",
	Subject: "automations",
	Routes:  "org/automations",
	Views:   "org/automations/*/runs org/automations/*/runs/*",
	Actions: "automation.delete automation.pause automation.run automation.skip automation.start",
	Opens:   []resource.Opening{{Kind: "automation", Actions: "automation.create automation.resume automation.update", Containment: resource.Stop}},
	Tables: resource.Tables{
		Org:    "automation automation_alarm automation_run",
		Device: "automation_device automation_run_device",
		Large:  map[string]string{"automation_alarm": "source, rule", "automation_run": "id"},
	},
	DeviceRows: []resource.DeviceRows{{Table: "automation_alarm", Note: "forgetAlarms erases them"}},
	PersonRows: []resource.PersonRows{
		{Table: "automation", Where: `namespace = '' AND ` + resource.ActorIs("owner"), Export: "org name changed_at"},
		{Table: "automation", Where: resource.ActorIs("namespace"), Export: "org name changed_at", Erase: `DELETE FROM automation`},
	},
	References: references,
	Export:     []resource.Part{{Name: "automations", Path: "/automations?limit=1000"}},
	Import: []resource.Step{{
		Part: "automations", Phase: resource.Rules, Name: "{name}", Creates: true, When: isPortable,
		// The old server may still be running them.
		Apply: resource.Send(http.MethodPost, "/automations", func(line resource.Object) resource.Object {
			return resource.As[Definition](line).With("paused", true)
		}),
	}},
	ToDo: []resource.Reminder{
		{Part: "automations", When: func(line resource.Object) bool { return isPortable(line) && !line.Is("paused") },
			Text: "Resume the automations that were running (%d), once the old server no longer runs them: keepmq automation enable"},
		{Part: "automations", When: resource.Being("personal"),
			Text: "Have their owners create the personal automations of automations.jsonl (%d) again: keepmq automation create"},
	},
	Config: []resource.Section{{
		Name: "automations", Path: "/automations", Key: "name", Noun: "automation", Phase: resource.Rules, Permission: "command:publish",
		Renamable: true, JSON: "state", Unordered: "devices to",
		When: isPortable, Ended: ended,
		Needs: func(x resource.Object) []string {
			return append(x.Texts("to"), x.Text("on_alarm"), x.Text("on_clear"), x.Text("report"))
		},
		Check: func(x resource.Object) error {
			if x.Has("report") && !x.Has("to") {
				return invalid("to must name a contact; a report to yourself belongs to you, not to a file")
			}
			return nil
		},
	}},
}}

// isPortable reports whether an automation would do the same if somebody else created it from its fields.
func isPortable(x resource.Object) bool {
	hasTargets := slices.ContainsFunc([]string{"devices", "group", "type", "where", "report", "needs_device"}, x.Has)
	return hasTargets && !x.Is("personal") && !ended(x)
}

func ended(x resource.Object) bool {
	var spec schedule.Spec
	return x.Has("once") && x.Decode(&spec) == nil && hasEnded(spec, time.Now())
}

// Ways returns the handlers with which package containment stops automations.
func (s *Service) Ways() containment.Ways {
	setDisabled := func(ctx context.Context, a iam.Actor, org auth.OrgID, id string, disabled bool) error {
		ctx = iam.ForOrg(ctx, org)
		x, err := s.findToManage(ctx, a, org, id)
		if err != nil {
			return err
		}
		if !disabled {
			return s.setPaused(ctx, a, x, false, "")
		}
		return s.setPaused(ctx, a, x, true, containment.Reason)
	}
	return containment.Ways{"automation": {
		Open:        containment.Query(`SELECT NOT paused FROM automation WHERE org = $1 AND id = $2`),
		SetDisabled: setDisabled,
		Review:      true,
	}}
}
