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
	Scope       scope
}

// A scope says whether a page serves a person who is limited to resource groups.
type scope uint8

const (
	wholeOrg scope = iota // it does not
	anyGroup              // it does
)

// offers reports whether the person can open the page of a row.
func (f frame) offers(row navRow) bool {
	if slices.Contains(lacks[f.Org.Profile], row.Path) {
		return false
	}
	// Free topics belong to no group.
	freeTopics := row.Needs == permission.EventReceive && f.Org.Profile != registry.ProfileIoT2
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

// lacks lists the pages that a profile has no use for.
var lacks = map[string][]string{
	registry.ProfileIoT2:  {"/users", "/users/rules"},
	registry.ProfilePlain: {"/devices", "/devices/types", "/devices/jobs", "/groups", "/rollouts", "/edge", "/edge/fleets", "/tunnels"},
	registry.ProfileHome:  {"/devices", "/devices/types", "/devices/jobs", "/groups", "/rollouts", "/edge", "/edge/fleets", "/tunnels", "/users/rules"},
}

// navigation groups an organisation's pages by subject. The sidebar shows the subjects;
// the pages of the current one are tabs above the content.
var navigation = []struct {
	Words string
	Rows  []navRow
}{
	{"Overview", []navRow{{"Overview", "/", permission.DeviceRead, anyGroup}}},
	{"Devices", []navRow{
		{"All devices", "/devices", permission.DeviceRead, anyGroup},
		{"Types", "/devices/types", permission.TypeRead, anyGroup},
		{"Groups", "/groups", permission.GroupRead, anyGroup},
		{"Jobs", "/devices/jobs", permission.DeviceRead, anyGroup},
		{"Rollouts", "/rollouts", permission.DeviceRead, wholeOrg},
		{"Edge", "/edge", permission.DeviceRead, anyGroup},
		{"Edge fleets", "/edge/fleets", permission.DeviceRead, anyGroup},
		{"Remote access", "/tunnels", permission.DeviceRead, anyGroup},
		{"MQTT users", "/users", permission.UserRead, anyGroup},
		{"Shared rules", "/users/rules", permission.RuleRead, anyGroup},
		{"Artifacts", "/artifacts", permission.ArtifactRead, wholeOrg},
		{"Connect", "/connect", permission.OrgRead, anyGroup},
	}},
	{"Messages", []navRow{
		{"Live", "/live", permission.EventReceive, anyGroup},
		{"Dashboards", "/dashboards", permission.EventReceive, anyGroup},
		{"Trace", "/trace", permission.Trace, wholeOrg},
		{"Bridges", "/bridges", permission.BridgeRead, anyGroup},
	}},
	{"Alerts", []navRow{
		{"All alerts", "/alerts", permission.AlertRead, wholeOrg},
		{"Alarms", "/alarms", permission.AlertRead, anyGroup},
		{"Incidents", "/incidents", permission.AuditRead, wholeOrg},
		{"Notifications", "/alerts/told", permission.AlertRead, wholeOrg},
		{"Webhooks", "/webhooks", permission.AlertRead, wholeOrg},
	}},
	{"Access", []navRow{
		{"API keys", "/keys", permission.ApplicationRead, anyGroup},
		{"Tokens", "/credentials", permission.CredentialRead, wholeOrg},
		{"Certificates", "/certificates", permission.CredentialRead, wholeOrg},
		{"Authorities", "/certificates/authorities", permission.IssuerRead, anyGroup},
		{"Policies", "/settings/policies", permission.NetworkRead, wholeOrg},
		{"Networks", "/settings/networks", permission.NetworkRead, anyGroup},
		{"Refusals", "/compliance", permission.NetworkRead, wholeOrg},
	}},
	{"People", []navRow{
		{"Members", "/members", permission.MemberRead, anyGroup},
		{"Teams", "/teams", permission.MemberRead, anyGroup},
		{"Roles", "/roles", permission.RoleRead, anyGroup},
		{"Single sign-on", "/providers", permission.IssuerRead, anyGroup},
	}},
	{"Organisation", []navRow{
		{"Settings", "/settings", permission.OrgRead, anyGroup},
		{"Usage", "/usage", permission.LimitRead, wholeOrg},
		{"Limits", "/limits", permission.LimitRead, anyGroup},
		{"Audit log", "/audit", permission.AuditRead, wholeOrg},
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

// navigate returns the navigation for the current page. named says that the request
// named an organisation; without one, an administrator gets the server's page.
func (f frame) navigate(named bool) []navSection {
	path, admin := f.Here, f.Operator
	var all []navSection
	current := listedPage(path)
	ofServer := admin && !named && slices.ContainsFunc(installation, func(row navRow) bool { return row.Path == cmp.Or(current, path) })
	for _, section := range navigation {
		var links []tab
		for _, row := range section.Rows {
			if f.offers(row) {
				links = append(links, tab{row.Words, pageOf(row.Path, f.Org.ID), row.Path == current && !ofServer})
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
