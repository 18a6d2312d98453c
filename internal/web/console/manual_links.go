package console

import (
	"path"

	"github.com/keepmq/keepmq/internal/web/manual"
)

// manualSections names the part of the manual that explains each page, and the pages below it.
var manualSections = map[string]string{
	"/":             "concepts.md",
	"/start":        "tutorial.md",
	"/start/factor": "guides/people.md#your-account",
	"/account":      "guides/people.md#your-account",

	"/devices":                "guides/devices.md#find-a-device",
	"/devices/new":            "guides/devices.md#connect-a-device",
	"/devices/import":         "guides/devices.md#import-many-devices-from-a-csv-file",
	"/devices/edit":           "guides/devices.md",
	"/devices/one":            "guides/devices.md#see-why-a-device-is-offline",
	"/devices/types":          "guides/devices.md",
	"/devices/types/decoder":  "guides/decoders.md",
	"/devices/types/schema":   "guides/validation.md",
	"/devices/types/topics":   "guides/topics.md",
	"/devices/types/formula":  "guides/formulas.md",
	"/devices/types/channels": "guides/meanings.md",
	"/devices/handover":       "guides/handover.md",
	"/devices/erase":          "guides/personal-data.md#erase-a-device",
	"/devices/jobs":           "reference/device-management.md#bulk-actions",
	"/devices/types/commands": "guides/commands.md",
	"/devices/state":          "guides/desired-state.md",
	"/devices/state/defaults": "guides/desired-state.md#defaults-for-a-type-or-a-group",
	"/groups":                 "guides/choose-devices.md#keep-devices-in-a-group",
	"/rollouts":               "guides/rollouts.md",
	"/edge":                   "guides/edge.md",
	"/edge/fleets":            "guides/edge-fleets.md",
	"/tunnels":                "guides/edge.md#remote-access",
	"/users":                  "guides/organisations.md#mqtt-users-and-topic-rules",
	"/users/rules":            "guides/organisations.md#mqtt-users-and-topic-rules",
	"/artifacts":              "guides/artifacts.md",
	"/connect":                "guides/devices.md#connect-a-device",

	"/dashboards":           "guides/dashboards.md",
	"/dashboards/meaning":   "guides/meanings.md#check-what-keepmq-assumes",
	"/dashboards/exchanges": "guides/consumption.md#record-that-a-meter-was-replaced",
	"/dashboards/channels":  "guides/history.md",

	"/topics":            "guides/messages.md#explore-topics",
	"/clients":           "guides/messages.md#see-which-clients-are-connected-and-disconnect-one",
	"/clients/offline":   "guides/limits.md#remove-abandoned-sessions",
	"/clients/receivers": "guides/messages.md#see-who-receives-a-topic",
	"/live":              "guides/messages.md#watch-and-publish-messages",
	"/retained":          "guides/messages.md#find-and-delete-retained-messages",
	"/trace":             "guides/troubleshooting.md#trace-a-client",
	"/routes":            "guides/routes.md",
	"/bridges":           "guides/bridges.md",

	"/alerts":         "reference/alerts.md",
	"/alarms":         "guides/alarms.md",
	"/alarm-rule":     "guides/alarms.md",
	"/incidents":      "guides/incidents.md",
	"/automations":    "guides/automations.md",
	"/contacts":       "guides/contacts.md",
	"/notifications":  "guides/contacts.md#let-customers-subscribe",
	"/alarms/mutes":   "guides/contacts.md#mute-alarms-during-maintenance",
	"/alarms/explain": "guides/contacts.md#find-out-why-an-alarm-e-mail-or-message-did-not-arrive",

	"/keys":                     "guides/access.md#api-keys-and-service-accounts",
	"/credentials":              "guides/credentials.md",
	"/certificates":             "guides/device-certificates.md",
	"/certificates/authorities": "guides/device-certificates.md#your-own-ca",
	"/issuers":                  "guides/jwt.md",
	"/login-service":            "guides/login-service.md",
	"/settings/policies":        "guides/access.md#network-rules-and-connection-policies",
	"/settings/networks":        "guides/access.md#network-rules-and-connection-policies",
	"/refusals":                 "guides/troubleshooting.md",
	"/search":                   "guides/devices.md",
	"/support":                  "guides/access.md",
	"/welcome":                  "guides/customer-dashboards.md",
	"/compliance":               "guides/access.md#network-rules-and-connection-policies",

	"/members":   "guides/people.md#members",
	"/teams":     "guides/access.md#roles-groups-and-teams",
	"/roles":     "reference/permissions.md",
	"/providers": "guides/people.md#single-sign-on-sso",

	"/organisations": "guides/organisations.md#create-an-organisation",
	"/settings":      "guides/organisations.md",
	"/usage":         "guides/monitoring.md#see-what-an-organisation-uses",
	"/stats":         "guides/monitoring.md#see-what-an-organisation-uses",
	"/limits":        "guides/limits.md",
	"/audit":         "guides/incidents.md#the-audit-log",

	"/people":  "guides/personal-data.md",
	"/backups": "guides/backup.md",
	"/cluster": "guides/cluster.md",

	"/server/admins":       "guides/server.md#administrators",
	"/server/mail":         "guides/server.md#e-mail",
	"/server/networks":     "guides/routes.md#a-database-on-your-local-network",
	"/server/notices":      "guides/incidents.md#announce-maintenance-to-all-organisations",
	"/server/keys":         "guides/keys.md",
	"/settings/partitions": "guides/partitions.md",
	"/configuration":       "guides/configuration.md",
	"/settings/encryption": "guides/keys.md#rotate-keys",
}

// Help returns the address of the manual's part about the current page.
func (f frame) Help() string {
	page := path.Clean("/" + f.Here)
	for manualSections[page] == "" {
		page = path.Dir(page) // this ends at "/", which has a section
	}
	return manual.Address(manual.IndexName, manualSections[page])
}
