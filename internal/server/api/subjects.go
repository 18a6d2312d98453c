package api

import (
	"slices"
	"strings"
)

// A subjectInfo is one subject of the API's reference.
type subjectInfo struct {
	name, about string
	// resources are the first segments of its paths. "org/" stands for "/orgs/{org}/".
	resources string
}

var subjects = []subjectInfo{
	{"API keys", "The credentials of programs, and what each may do.", "org/apps"},
	{"MQTT clients", "Who is connected, and the statistics of an organisation's broker.", "org/clients org/stats"},
	{"MQTT users", "The clients of an organisation with the profile plain or home.", "org/users org/rules /server/default-org"},
	{"administrators", "The people who run the server.", "/server/admins"},
	{"alarms", "Conditions on readings, and the alarms that they raise.", "org/alarms org/alarm-rules"},
	{"alerts", "Alerts and their recipients.", "org/alerts org/alert-emails org/webhooks /me/alerts"},
	{"artifacts", "Firmware and other files, their signatures and their download tokens.",
		"org/artifacts org/artifact-downloads org/artifact-keys org/artifact-proof org/artifact-retention " +
			"org/artifact-root-chains org/artifact-root-status org/artifact-roots org/artifact-tokens org/artifact-uploads"},
	{"audit", "The log of every change, and proof that it is intact.", "/audit"},
	{"backups", "Backups of the installation, their keys, and restores.", "/backups"},
	{"bridges", "Connections that pass messages on between an organisation and another broker.", "org/bridges"},
	{"certificate authority", "The installation's own roots and issuing authorities.", "/server/authorities"},
	{"certificates", "The certificates of devices and servers, and the authorities that sign them.",
		"org/authorities org/certificates org/certificate-standings org/enrolments org/recovery org/revocations " +
			"org/server-certificates org/server-names /enrol /renew /server/certificates /server/renewals"},
	{"cluster", "The nodes of an installation, and their health.", "/cluster"},
	{"commands", "Commands to devices, and what became of each.", "org/commands"},
	{"credentials", "Every password, token and certificate of an organisation: how old it is, and when it was last used.", "org/credentials"},
	{"dashboards", "Panels of readings, who sees them, and their read-only links.", "org/dashboards"},
	{"device management", "Status reports from devices, and requests to them.", "org/requests org/action-bundles"},
	{"device types", "Kinds of devices and gateways, and their topics.", "org/types org/mappings"},
	{"devices", "The devices of an organisation.", "org/devices org/device-counts org/device-imports org/device-jobs org/lagging-devices"},
	{"e-mail", "What the server has sent to people.", "/letters"},
	{"edge", "Edge agents, their configurations and fleets, and tunnels through them.",
		"org/edge org/edge-fleets org/edge-variables org/tunnels org/tunnel-policy"},
	{"encryption", "The keys that seal stored data, and what protects them.", "/server/keys /server/move-key org/key"},
	{"explanations", "Who may do what, by which rule, and why something was refused.", "org/explain org/readers org/refusals"},
	{"history", "Recorded readings, and what is recorded.", "org/recording org/channels org/readings"},
	{"identity providers", "Issuers whose signed tokens clients may connect with, and providers that people sign in through.",
		"org/issuers org/sign-in-providers"},
	{"incidents", "What a stolen credential could do, and its containment.", "/incidents /reach"},
	{"limits", "How much an organisation and its clients may use, and what they use.", "org/limits org/limit-events org/kinds org/queues org/history"},
	{"locks", "Who is locked out, whatever their rights.", "org/locks /locks"},
	{"members", "The people of an organisation, and their roles.", "org/members org/invitations /me/memberships /join /people"},
	{"monitoring", "The programs that may read the installation's metrics.", "/monitors"},
	{"networks and policies", "Where clients may connect from, and with which credentials.", "org/network org/policies org/compliance"},
	{"organisations", "Tenants, isolated from each other.", "/orgs org/restart org/reset org/brand org/export org/import org/interface-definitions"},
	{"resource groups", "Groups of devices to which rights can be limited.", "org/groups"},
	{"retained messages", "The last message of a topic, which new subscribers get.", "org/retained"},
	{"roles", "Sets of permissions that can be given.", "org/roles"},
	{"rollouts", "Updates that go to devices in phases.", "org/rollouts org/rollout-preview"},
	{"routes", "Delivery of messages into Kafka, databases, web services and other topics.", "org/routes"},
	{"service accounts", "Accounts that own API keys on behalf of programs.", "org/services"},
	{"sign-in", "The caller's own account and sessions, and applications that act for people.", "/me /sign-in /sign-out org/sign-in-apps"},
	{"support access", "Temporary access that an organisation grants to the server's operator.", "org/support"},
	{"teams", "People who share a role.", "org/teams"},
	{"traces", "What passes between chosen clients and the server.", "org/traces"},
}

// subjectOf returns the subject with the longest resource that a path starts with. It
// returns the zero value if there is none, which a test refuses.
func subjectOf(path string) subjectInfo {
	if rest, ok := strings.CutPrefix(path, "/orgs/{org}/"); ok {
		path = "org/" + rest
	}
	for {
		i := slices.IndexFunc(subjects, func(s subjectInfo) bool { return slices.Contains(strings.Fields(s.resources), path) })
		if i >= 0 {
			return subjects[i]
		}
		end := strings.LastIndex(path, "/")
		if end <= 0 {
			return subjectInfo{}
		}
		path = path[:end]
	}
}
