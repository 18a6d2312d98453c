package api

import (
	"strings"

	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// A subjectInfo is one subject of the API's reference.
type subjectInfo struct{ name, about string }

var subjects = []subjectInfo{
	{"API keys", "The credentials of programs, and what each may do."},
	{"MQTT clients", "Who is connected, and the statistics of an organisation's broker."},
	{"MQTT users", "Clients with a name, a password and topic rules."},
	{"administrators", "The people who run the server."},
	{"automations", "Commands, desired state and reports, on a schedule or an alarm."},
	{"alarms", "Conditions on readings, and the alarms that they raise."},
	{"alerts", "Alerts and their recipients."},
	{"artifacts", "Firmware and other files, their signatures and their download tokens."},
	{"audit", "The log of every change, and proof that it is intact."},
	{"backups", "Backups of the installation, their keys, and restores."},
	{"bridges", "Connections that pass messages on between an organisation and another broker."},
	{"certificate authority", "The installation's own roots and issuing authorities."},
	{"certificates", "The certificates of devices and servers, and the authorities that sign them."},
	{"cluster", "The nodes of an installation, and their health."},
	{"commands", "Commands to devices, and what became of each."},
	{"credentials", "Every password, token and certificate of an organisation: how old it is, and when it was last used."},
	{"dashboards", "Panels of readings, who sees them, and their read-only links."},
	{"device management", "Status reports from devices, and requests to them."},
	{"device types", "Kinds of devices and gateways, and their topics."},
	{"devices", "The devices of an organisation."},
	{"e-mail", "What the server has sent to people."},
	{"edge", "Edge agents, their configurations and fleets, and tunnels through them."},
	{"encryption", "The keys that seal stored data, and what protects them."},
	{"explanations", "Who may do what, by which rule, and why something was refused."},
	{"history", "Recorded readings, and what is recorded."},
	{"identity providers", "Issuers whose signed tokens clients may connect with, login services, and providers that people sign in through."},
	{"incidents", "Stolen credentials and their containment, outages, exploits, and the operator's notices."},
	{"limits", "How much an organisation and its clients may use, and what they use."},
	{"locks", "Who is locked out, whatever their rights."},
	{"members", "The people of an organisation, and their roles."},
	{"monitoring", "The programs that may read the installation's metrics."},
	{"networks and policies", "Where clients may connect from, and with which credentials."},
	{"organisations", "Tenants, isolated from each other."},
	{"resource groups", "Groups of devices to which rights can be limited."},
	{"retained messages", "The last message of a topic, which new subscribers get."},
	{"roles", "Sets of permissions that can be given."},
	{"rollouts", "Updates that go to devices in phases."},
	{"routes", "Delivery of messages into Kafka, databases, web services and other topics."},
	{"service accounts", "Accounts that own API keys on behalf of programs."},
	{"sign-in", "The caller's own account and sessions, and applications that act for people."},
	{"support access", "Temporary access that an organisation grants to the server's operator."},
	{"teams", "People who share a role."},
	{"traces", "What passes between chosen clients and the server."},
}

// subjectOf returns the subject that a path's resource declares. Paths below one item, such as a device, have
// the item's subject. It returns the zero value if there is no subject, which a test refuses.
func subjectOf(path string) subjectInfo {
	collection, _, _ := strings.Cut(resource.RoutePath(path), "/*")
	owner, _ := catalog.OfRoute(collection)
	for _, s := range subjects {
		if s.name == owner.Subject {
			return s
		}
	}
	return subjectInfo{}
}
