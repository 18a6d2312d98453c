package alarm

import (
	"context"
	"net/http"
	"slices"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "alarm",
	Subject: "alarms",
	Routes:  "org/alarms org/alarm-rules org/alarm-export",
	Views:   "org/alarm-export org/alarm-rules/*/explain org/alarms/*/notifications",
	Actions: "alarm.acknowledge alarm.clear alarm.create alarm.delete alarm.raise alarm.reopen alarm.update",
	Tables: resource.Tables{Org: "alarm alarm_bundle alarm_checkpoint alarm_cleanup alarm_late alarm_pending alarm_rule alarm_storm",
		Large: map[string]string{"alarm": "id", "alarm_late": "rule, source, part, hour", "alarm_pending": "rule, source, part"}},
	DeviceRows: []resource.DeviceRows{
		{Table: "alarm", Note: "setAside erases them"},
		{Table: "alarm_late", Note: "setAside erases them"},
		{Table: "alarm_pending", Note: "setAside erases them"},
	},
	PersonRows: []resource.PersonRows{{Table: "alarm", Where: resource.ActorIs("acked_by"), Export: "org acked_at"}},
	References: ruleReferences,
	Export: []resource.Part{
		{Name: "alarm-rules", Path: "/alarm-rules"},
		{Name: "alarms", Path: "/alarms?all=true&limit=1000", NoStep: true},
	},
	Import: []resource.Step{
		{Part: "alarm-rules", Phase: resource.Rules, Name: "{name}", Creates: true, Anonymous: true,
			Apply: resource.Send(http.MethodPost, "/alarm-rules", ruleRequest)},
	},
	ToDo: []resource.Reminder{
		{Part: "alarm-rules", When: func(rule resource.Object) bool { return len(namedContacts(rule)) > 0 },
			Text: "Check the alarm rules that name contacts (%d), which must exist and be enabled: keepmq alarm rule list"},
	},
	Config: []resource.Section{{
		Name: "alarm_rules", Path: "/alarm-rules", Key: "name", Noun: "alarm rule", Phase: resource.Rules, Permission: "alert:write",
		Omit:     "remove",
		Defaults: resource.ObjectOf(map[string]any{"severity": "medium"}),
		Read:     refuseWithheld,
		Needs:    namedContacts,
		Follow:   followContacts,
	}},
}, {
	Name:       "mute",
	Subject:    "alarms",
	Routes:     "org/mutes",
	Actions:    "alarm.unmute",
	Opens:      []resource.Opening{{Kind: "mute", Actions: "alarm.mute", Containment: resource.Stop}},
	Tables:     resource.Tables{Org: "alarm_mute"},
	DeviceRows: []resource.DeviceRows{{Table: "alarm_mute", Note: "setAside erases them"}},
	PersonRows: []resource.PersonRows{{Table: "alarm_mute", Where: resource.ActorIs("created_by"), Export: "org created_at"}},
	References: []resource.Reference{{Column: "alarm_mute.group_id", To: resource.ToGroup, Harmless: "a mute grants no access, and it ends"}},
	Export:     []resource.Part{{Name: "mutes", Path: "/mutes"}},
	Import: []resource.Step{{
		Part: "mutes", Phase: resource.Rules, Name: "{rule} {device}{group} until {until}", Creates: true,
		When:  func(mute resource.Object) bool { return isUnlimitedMute(mute) && !muteEnded(mute) },
		Apply: resource.Send(http.MethodPost, "/mutes", resource.Fields("rule", "device", "group", "until", "comment")),
	}},
	ToDo: []resource.Reminder{
		{Part: "mutes", When: func(mute resource.Object) bool { return !isUnlimitedMute(mute) && !muteEnded(mute) },
			Text: "Have the accounts that are limited to groups repeat their mutes of mutes.jsonl (%d): keepmq alarm mute"},
	},
	Config: muteSections,
}}

func ruleRequest(rule resource.Object) resource.Object {
	request := resource.As[client.AlarmRule](rule)
	for _, derived := range []string{"condition", "warning", "told", "notify_warning"} {
		delete(request, derived)
	}
	return request
}

// refuseWithheld keeps the placeholder out of a configuration file. Applying the file would replace the real condition with it.
func refuseWithheld(_ context.Context, _ resource.API, rule resource.Object) (resource.Object, error) {
	if slices.Contains([]string{rule.Text("equals"), rule.Text("where"), rule.Text("group")}, withheld) {
		return nil, errs.E(errs.Denied, "some conditions are shown only to those who may read all devices and their readings")
	}
	return rule, nil
}
