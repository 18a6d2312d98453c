package console

import (
	"net/url"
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

// lacks are the pages that organisations with a profile have no use of.
var lacks = map[string][]string{
	registry.ProfileIoT2:  {"/users"},
	registry.ProfilePlain: {"/devices", "/groups"},
	registry.ProfileHome:  {"/devices", "/groups"},
}

// navigation is every page that the navigation leads to. A section without a name has
// no heading.
var navigation = []struct {
	Words string
	Rows  []navRow
}{
	{"", []navRow{
		{"Overview", "/", permission.DeviceRead},
		{"Alerts", "/alerts", permission.AlertRead},
	}},
	{"Fleet", []navRow{
		{"Devices", "/devices", permission.DeviceRead},
		{"Groups", "/groups", permission.GroupRead},
		{"MQTT users", "/users", permission.UserRead},
		{"API keys", "/keys", permission.ApplicationRead},
		{"Credentials", "/credentials", permission.CredentialRead},
		{"Bridges", "/bridges", permission.BridgeRead},
		{"Certificates", "/certificates", permission.CredentialRead},
	}},
	{"Messages", []navRow{
		{"Live", "/live", permission.EventReceive},
		{"Dashboards", "/dashboards", permission.EventReceive},
		{"Alarms", "/alarms", permission.AlertRead},
		{"Trace", "/trace", permission.Trace},
	}},
	{"People", []navRow{
		{"Members", "/members", permission.MemberRead},
		{"Teams", "/teams", permission.MemberRead},
		{"Roles", "/roles", permission.RoleRead},
		{"Policies", "/compliance", permission.NetworkRead},
	}},
	{"Organisation", []navRow{
		{"Connect", "/connect", permission.OrgRead},
		{"Settings", "/settings", permission.OrgRead},
		{"Webhooks", "/webhooks", permission.AlertRead},
		{"Usage", "/usage", permission.LimitRead},
		{"Limits", "/limits", permission.LimitRead},
		{"Audit record", "/audit", permission.AuditRead},
	}},
}

// installation is the pages about the installation, for its administrators.
var installation = []navRow{
	{Words: "Audit record of the server", Path: "/audit"},
}

// A navSection is a part of the navigation as one person sees it.
type navSection struct {
	Words string
	Links []navLink
}

type navLink struct {
	Words, Address string
	Here           bool // it leads to the page that is shown, or to the list that it is of
}

// navigate returns the navigation for somebody on the page at path, who may do may in
// org. named says that the page was asked for by the name of an organisation: to an
// administrator a page may be about the installation otherwise.
func navigate(path string, org registry.Org, named bool, may permission.Set, admin bool) []navSection {
	var all []navSection
	about := admin && !named && slices.ContainsFunc(installation, func(row navRow) bool { return row.Path == path })
	for _, section := range navigation {
		var links []navLink
		for _, row := range section.Rows {
			if may.Has(row.Needs) && !slices.Contains(lacks[org.Profile], row.Path) {
				address := row.Path + "?" + url.Values{"org": {string(org.ID)}}.Encode()
				here := row.Path == path || row.Path != "/" && strings.HasPrefix(path, row.Path+"/")
				links = append(links, navLink{row.Words, address, here && !about})
			}
		}
		if len(links) > 0 {
			all = append(all, navSection{section.Words, links})
		}
	}
	if admin {
		section := navSection{Words: "Installation"}
		for _, row := range installation {
			section.Links = append(section.Links, navLink{row.Words, row.Path, about && row.Path == path})
		}
		all = append(all, section)
	}
	return all
}
