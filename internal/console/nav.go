package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/permission"
	"github.com/keepmq/keepmq/internal/registry"
)

// A navRow is one page of an organisation, for whoever has the permission.
type navRow struct {
	Words, Path string
	Needs       permission.Permission
}

// lacks lists the pages that a profile has no use for.
var lacks = map[string][]string{
	registry.ProfileIoT2:  {"/users", "/users/rules"},
	registry.ProfilePlain: {"/devices", "/devices/types", "/devices/jobs", "/groups", "/rollouts", "/edge", "/tunnels"},
	registry.ProfileHome:  {"/devices", "/devices/types", "/devices/jobs", "/groups", "/rollouts", "/edge", "/tunnels", "/users/rules"},
}

// navigation groups an organisation's pages by subject. The sidebar shows the subjects;
// the pages of the current one are tabs above the content.
var navigation = []struct {
	Words string
	Rows  []navRow
}{
	{"Overview", []navRow{{"Overview", "/", permission.DeviceRead}}},
	{"Devices", []navRow{
		{"All devices", "/devices", permission.DeviceRead},
		{"Types", "/devices/types", permission.TypeRead},
		{"Groups", "/groups", permission.GroupRead},
		{"Jobs", "/devices/jobs", permission.DeviceRead},
		{"Rollouts", "/rollouts", permission.DeviceRead},
		{"Edge", "/edge", permission.DeviceRead},
		{"Remote access", "/tunnels", permission.DeviceRead},
		{"MQTT users", "/users", permission.UserRead},
		{"Shared rules", "/users/rules", permission.RuleRead},
		{"Artifacts", "/artifacts", permission.ArtifactRead},
		{"Connect", "/connect", permission.OrgRead},
	}},
	{"Messages", []navRow{
		{"Live", "/live", permission.EventReceive},
		{"Dashboards", "/dashboards", permission.EventReceive},
		{"Trace", "/trace", permission.Trace},
		{"Bridges", "/bridges", permission.BridgeRead},
	}},
	{"Alerts", []navRow{
		{"All alerts", "/alerts", permission.AlertRead},
		{"Alarms", "/alarms", permission.AlertRead},
		{"Incidents", "/incidents", permission.AuditRead},
		{"Notifications", "/alerts/told", permission.AlertRead},
		{"Webhooks", "/webhooks", permission.AlertRead},
	}},
	{"Access", []navRow{
		{"API keys", "/keys", permission.ApplicationRead},
		{"Tokens", "/credentials", permission.CredentialRead},
		{"Certificates", "/certificates", permission.CredentialRead},
		{"Authorities", "/certificates/authorities", permission.IssuerRead},
		{"Policies", "/settings/policies", permission.NetworkRead},
		{"Networks", "/settings/networks", permission.NetworkRead},
		{"Refusals", "/compliance", permission.NetworkRead},
	}},
	{"People", []navRow{
		{"Members", "/members", permission.MemberRead},
		{"Teams", "/teams", permission.MemberRead},
		{"Roles", "/roles", permission.RoleRead},
		{"Single sign-on", "/providers", permission.IssuerRead},
	}},
	{"Organisation", []navRow{
		{"Settings", "/settings", permission.OrgRead},
		{"Usage", "/usage", permission.LimitRead},
		{"Limits", "/limits", permission.LimitRead},
		{"Audit log", "/audit", permission.AuditRead},
	}},
}

// installation lists the pages of the subject "Server", which only administrators see.
var installation = []navRow{
	{Words: "Backups", Path: "/backups"},
	{Words: "Cluster", Path: "/cluster"},
	{Words: "Server incidents", Path: "/incidents"},
	{Words: "Server audit log", Path: "/audit"},
}

// A navSection is one subject, with the pages that a person may see.
type navSection struct {
	Words string
	Links []tab // at least one
}

// Here reports whether the current page belongs to the subject.
func (s navSection) Here() bool {
	return slices.ContainsFunc(s.Links, func(t tab) bool { return t.Here })
}

// navigate returns the navigation for the page at path. named says that the request
// named an organisation; without one, an administrator gets the server's page.
func navigate(path string, org registry.Org, named bool, may permission.Set, admin bool) []navSection {
	var all []navSection
	current := listedPage(path)
	ofServer := admin && !named && slices.ContainsFunc(installation, func(row navRow) bool { return row.Path == cmp.Or(current, path) })
	for _, section := range navigation {
		var links []tab
		for _, row := range section.Rows {
			if may.Has(row.Needs) && !slices.Contains(lacks[org.Profile], row.Path) {
				links = append(links, tab{row.Words, pageOf(row.Path, org.ID), row.Path == current && !ofServer})
			}
		}
		if len(links) > 0 {
			all = append(all, navSection{section.Words, links})
		}
	}
	if admin {
		section := navSection{Words: "Server"}
		for _, row := range installation {
			section.Links = append(section.Links, tab{row.Words, row.Path, ofServer && row.Path == cmp.Or(current, path)})
		}
		all = append(all, section)
	}
	return all
}

// listedPage returns the closest page of the navigation at or above path.
func listedPage(path string) (closest string) {
	for _, section := range navigation {
		for _, row := range section.Rows {
			if strings.HasPrefix(path+"/", row.Path+"/") && len(row.Path) > len(closest) {
				closest = row.Path
			}
		}
	}
	return closest
}
