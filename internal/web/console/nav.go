package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// A navRow is one page of an organisation, for whoever has the permission.
type navRow struct {
	Words, Path string
	Needs       rbac.Permission
	Scope       scope
}

// A scope says whether a page serves a person who is limited to resource groups.
type scope uint8

const (
	wholeOrg scope = iota // it does not
	anyGroup              // it does
)

// offers reports whether the person can open the page of a row, and has a use for it.
func (f frame) offers(row navRow) bool {
	if !f.suits(row.Path) {
		return false
	}
	if row.Path == laggingPath && !f.may.Has(rbac.EventReceive) {
		return false
	}
	if row.Path == "/automations" {
		return f.may.Has(rbac.CommandPublish) || f.may.Has(rbac.EventReceive)
	}
	// Topics without a device belong to no group.
	freeTopics := row.Needs == rbac.EventReceive && !f.topics.HasDevices()
	if row.Scope == wholeOrg || freeTopics {
		return f.mayForAll.Has(row.Needs)
	}
	return f.may.Has(row.Needs)
}

// Offers reports whether the navigation leads the person to the page at path, so that
// other pages link to it only then.
func (f frame) Offers(path string) bool {
	for _, section := range navigation {
		for _, row := range section.Rows {
			if row.Path == path {
				return f.offers(row)
			}
		}
	}
	return false
}

// navigation groups an organisation's pages by subject. The sidebar shows the subjects;
// the pages of the current one are tabs above the content. Both depend only on the person's role and what the organisation has.
var navigation = []struct {
	Words string
	Icon  string
	Rows  []navRow
}{
	{"Overview", "house", []navRow{{"Overview", "/", rbac.DeviceRead, anyGroup}}},
	{"Dashboards", "layout-dashboard", []navRow{
		{"Dashboards", "/dashboards", rbac.EventReceive, anyGroup},
		{"Channels", "/dashboards/channels", rbac.EventReceive, anyGroup},
		{"Meter exchanges", "/dashboards/exchanges", rbac.EventReceive, anyGroup},
	}},
	{"Devices", "cpu", []navRow{
		{"All devices", "/devices", rbac.DeviceRead, anyGroup},
		{"Types", "/devices/types", rbac.TypeRead, anyGroup},
		{"Groups", "/groups", rbac.GroupRead, anyGroup},
		{"MQTT users", "/users", rbac.UserRead, wholeOrg},
		{"Shared rules", "/users/rules", rbac.RuleRead, anyGroup},
		{"Connect", "/connect", rbac.OrgRead, anyGroup},
		{"Refusals", refusalsPath, rbac.Explain, wholeOrg},
	}},
	{"Alarms", "bell-ring", []navRow{
		{"Alarms", "/alarms", rbac.AlertRead, anyGroup},
		{"Contacts", "/contacts", rbac.AlertRead, wholeOrg},
		{"System alerts", "/alerts", rbac.AlertRead, wholeOrg},
		{"Incidents", "/incidents", rbac.AuditRead, wholeOrg},
	}},
	{"Notifications", "bell", []navRow{{"Notifications", notificationsPath, rbac.AlertRead, anyGroup}}},
	{"Automation", "clock", []navRow{
		{"Automations", "/automations", rbac.EventReceive, anyGroup},
		{"Desired state", laggingPath, rbac.CommandReceive, anyGroup},
		{"Jobs", "/devices/jobs", rbac.DeviceRead, anyGroup},
	}},
	{"Firmware", "rocket", []navRow{
		{"Firmware files", "/artifacts", rbac.ArtifactRead, wholeOrg},
		{"Rollouts", "/rollouts", rbac.DeviceRead, wholeOrg},
	}},
	{"Edge", "share-2", []navRow{
		{"Edge devices", "/edge", rbac.DeviceRead, anyGroup},
		{"Edge fleets", "/edge/fleets", rbac.DeviceRead, anyGroup},
		{"Remote access", "/tunnels", rbac.DeviceRead, anyGroup},
	}},
	{"Messages", "radio", []navRow{
		{"Topics", "/topics", rbac.EventReceive, anyGroup},
		{"Clients", "/clients", rbac.DeviceRead, anyGroup},
		{"Receivers", "/clients/receivers", rbac.DeviceRead, anyGroup},
		{"Send and watch", "/live", rbac.EventReceive, anyGroup},
		{"Retained", "/retained", rbac.EventReceive, anyGroup},
		{"Packet trace", "/trace", rbac.Trace, wholeOrg},
		{"Routes", "/routes", rbac.BridgeRead, anyGroup},
		{"Bridges", "/bridges", rbac.BridgeRead, wholeOrg},
	}},
	{"Access", "key-round", []navRow{
		{"API keys", "/keys", rbac.ApplicationRead, anyGroup},
		{"Token expiry", "/credentials", rbac.CredentialRead, wholeOrg},
		{"Certificates", "/certificates", rbac.CredentialRead, wholeOrg},
		{"Authorities", "/certificates/authorities", rbac.IssuerRead, anyGroup},
		{"JWT issuers", "/issuers", rbac.IssuerRead, anyGroup},
		{"Login service", "/login-service", rbac.IssuerRead, wholeOrg},
		{"Policies", "/settings/policies", rbac.NetworkRead, wholeOrg},
		{"Networks", "/settings/networks", rbac.NetworkRead, anyGroup},
		{"Compliance", "/compliance", rbac.NetworkRead, wholeOrg},
	}},
	{"People", "users", []navRow{
		{"Members", "/members", rbac.MemberRead, anyGroup},
		{"Teams", "/teams", rbac.MemberRead, anyGroup},
		{"Roles", "/roles", rbac.RoleRead, anyGroup},
		{"Single sign-on", "/providers", rbac.IssuerRead, anyGroup},
		{"Support access", "/support", rbac.MemberRead, anyGroup},
	}},
	{"Organisation", "building-2", []navRow{
		{"Settings", "/settings", rbac.OrgRead, anyGroup},
		{"Configuration", "/configuration", rbac.OrgRead, wholeOrg},
		{"Usage", "/usage", rbac.LimitRead, wholeOrg},
		{"Statistics", "/stats", rbac.LimitRead, wholeOrg},
		{"Limits", "/limits", rbac.LimitRead, anyGroup},
		{"Encryption", "/settings/encryption", rbac.OrgRead, anyGroup},
		{"Audit log", "/audit", rbac.AuditRead, wholeOrg},
	}},
}

// installation lists the pages of the subject "Server", which only administrators see.
var installation = []navRow{
	{Words: "Accounts", Path: "/people"},
	{Words: "Administrators", Path: administratorsPath},
	{Words: "Backups", Path: "/backups"},
	{Words: "Master key", Path: serverKeysPath},
	{Words: "Mail server", Path: "/server/mail"},
	{Words: "Local networks", Path: localNetworksPath},
	{Words: "Cluster", Path: "/cluster"},
	{Words: "Notices", Path: noticesPath},
	{Words: "Incidents", Path: "/incidents"},
	{Words: "Audit log", Path: "/audit"},
}

// A navSection is one subject, with the pages that a person may see.
type navSection struct {
	Words string
	Icon  string
	Links []tab // at least one
}

// Here reports whether the current page belongs to the subject.
func (s navSection) Here() bool {
	return slices.ContainsFunc(s.Links, func(t tab) bool { return t.Here })
}

// navigate returns the navigation for the current page. named says that the request
// named an organisation; without one, an administrator gets the server's page.
func (f frame) navigate(named bool) []navSection {
	path, admin := f.Here, f.Operator
	var all []navSection
	if f.ofType {
		path = typePath
	}
	current := listedPage(path)
	if i := slices.IndexFunc(installation, func(row navRow) bool { return strings.HasPrefix(path, row.Path+"/") }); i >= 0 {
		path = installation[i].Path
	}
	ofServer := admin && !named && slices.ContainsFunc(installation, func(row navRow) bool { return row.Path == cmp.Or(current, path) })
	for _, section := range navigation {
		var links []tab
		for _, row := range section.Rows {
			if f.offers(row) {
				links = append(links, tab{row.Words, pageOf(row.Path, f.Org.ID), row.Path == current && !ofServer})
			}
		}
		if len(links) > 0 {
			all = append(all, navSection{Words: section.Words, Icon: section.Icon, Links: links})
		}
	}
	if admin {
		section := navSection{Words: "Server", Icon: "server"}
		for _, row := range installation {
			section.Links = append(section.Links, tab{row.Words, row.Path, ofServer && row.Path == cmp.Or(current, path)})
		}
		all = append(all, section)
	}
	return all
}

// firstPage returns the address of the first page in the navigation, or of the person's account if there is none.
func (f frame) firstPage() string {
	if len(f.Nav) == 0 {
		return "/account"
	}
	return f.Nav[0].Links[0].Address
}

// listedPage returns the closest page of the navigation at or above path.
func listedPage(path string) (closest string) {
	if path == "/alarm-rule" {
		return "/alarms"
	}
	for _, section := range navigation {
		for _, row := range section.Rows {
			if strings.HasPrefix(path+"/", row.Path+"/") && len(row.Path) > len(closest) {
				closest = row.Path
			}
		}
	}
	return closest
}
