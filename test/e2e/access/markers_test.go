package access

import (
	"encoding/base64"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// The markers. Those of the hall belong to a device in the group to which accounts are
// limited, and those of the yard to a device outside it.
const (
	hallReading   = "77.7731"
	yardReading   = "88.8842"
	hallText      = "markerHallText"
	yardText      = "markerYardText"
	hallField     = "markerHallField"
	hallComment   = "markerHallComment"
	yardComment   = "markerYardComment"
	yardRule      = "markerYardRule"
	hallCommand   = "markerHallCommand"
	yardCommand   = "markerYardCommand"
	hallDesired   = "markerHallDesired"
	yardDesired   = "markerYardDesired"
	hallMetadata  = "markerHallMetadata"
	yardMetadata  = "markerYardMetadata"
	hallLog       = "markerHallLog"
	yardLog       = "markerYardLog"
	yardDevice    = "markeryarddevice"
	downloadAgent = "markerDownloadAgent"
	firmware      = "markerFirmware"
	incidentNote  = "markerIncidentNote"
	keyName       = "markerKeyName"
	memberAddress = "markermember"
	lockReason    = "markerLockReason"
	webhookName   = "markerWebhookName"
	userName      = "markeruser"
	otherTenant   = "markerOtherTenant"
)

// The ways on which data leaves the server. The name of a place starts with one of them.
const (
	viaAPI       = "GET /api/v1/"
	viaWatson    = "GET /api/v0002/"
	viaCloudMQTT = "GET /cloudmqtt/"
	viaPage      = "page "
	viaStream    = "live readings"
	viaMQTT      = "topic "
	viaMail      = "e-mail "
	viaWebhook   = "webhook"
)

// A marker is a text that was planted in one kind of protected data.
type marker struct {
	kind, text string
	// needs is the permissions that it takes together. With none, nobody may see it.
	needs []rbac.Permission
	// wholeOrg says that it is not for an account that is limited to the hall.
	wholeOrg bool
	// also is permissions of which each suffices by itself, if it has no limit.
	also rbac.Set
	// ways is where the owner must find it.
	ways []string
}

func needs(ps ...rbac.Permission) []rbac.Permission { return ps }

// markersOf returns the markers of a site. The audit log has the details of every change,
// and a trace may have every payload: those permissions say so.
func markersOf(s *site) []marker {
	audited, traced := rbac.Of(rbac.AuditRead), rbac.Of(rbac.TracePayload)
	reported := rbac.Of(rbac.CredentialRead) // its report names each holder of a token
	alerts, artifacts := needs(rbac.AlertRead), needs(rbac.ArtifactRead)
	free := s.profile != profile.IoT2 // free topics belong to no group
	everywhere := []string{viaAPI, viaPage, viaStream, viaMQTT, viaMail, viaWebhook}
	all := []marker{
		{"a reading", hallReading, s.receive, free, traced, everywhere},
		{"a reading of the yard", yardReading, s.receive, true, traced, everywhere},
		{"a text", hallText, s.receive, free, traced, []string{viaAPI, viaMQTT}},
		{"a text of the yard", yardText, s.receive, true, traced, []string{viaAPI, viaMQTT}},
		{"the name of a bad field", hallField, s.receive, free, traced, []string{viaAPI, viaMail, viaWebhook}},
		{"an alarm's comment", hallComment, alerts, free, audited | traced, []string{viaAPI, viaPage, viaMQTT}},
		{"a comment of the yard", yardComment, alerts, true, audited | traced, []string{viaAPI, viaPage, viaMQTT}},
		{"the download log", downloadAgent, artifacts, true, 0, []string{viaAPI, viaWebhook}},
		{"an artifact", firmware, artifacts, true, 0, []string{viaAPI}},
		{"an incident's note", incidentNote, needs(rbac.AuditRead), true, 0, []string{viaAPI, viaPage}},
		{"an API key's name", keyName, needs(rbac.ApplicationRead), false, audited | reported, []string{viaAPI, viaPage}},
		{"an invited address", memberAddress, needs(rbac.MemberRead), false, audited, []string{viaAPI, viaPage}},
		{"a lock's reason", lockReason, needs(rbac.LockRead), true, audited, []string{viaAPI}},
		{"a webhook's name", webhookName, alerts, true, audited, []string{viaAPI, viaPage}},
		{kind: "another organisation's data", text: otherTenant},
	}
	if free {
		// Whoever may ask who receives a topic, or sees connections, gets names.
		named := audited | reported | rbac.Of(rbac.Explain, rbac.Trace, rbac.DeviceRead)
		return append(all, marker{"an MQTT user's name", userName, needs(rbac.UserRead), false, named, []string{viaAPI, viaPage, viaCloudMQTT}})
	}
	commands, devices := needs(rbac.CommandReceive), needs(rbac.DeviceRead)
	return append(all, []marker{
		{"a device's state", hallText, s.receive, false, traced, []string{viaWatson}},
		{"a command", hallCommand, commands, false, traced, []string{viaMQTT, viaAPI}},
		{"a command to the yard", yardCommand, commands, true, traced, []string{viaMQTT, viaAPI}},
		{"a desired value", hallDesired, needs(rbac.CommandReceive, rbac.EventReceive), false, traced, []string{viaAPI}},
		{"a desired value of the yard", yardDesired, needs(rbac.CommandReceive, rbac.EventReceive), true, traced, []string{viaAPI}},
		{"a device's metadata", hallMetadata, devices, false, audited, []string{viaAPI, viaWatson}},
		{"metadata of the yard", yardMetadata, devices, true, audited, []string{viaAPI, viaWatson}},
		{"a device's log", hallLog, devices, false, traced, []string{viaAPI, viaWatson}},
		{"a log of the yard", yardLog, devices, true, traced, []string{viaAPI, viaWatson}},
		{"a rule of the yard", yardRule, alerts, true, audited | traced | rbac.Of(rbac.EventReceive), []string{viaAPI, viaPage}},
		{"the name of a device in the yard", yardDevice, devices, true, rbac.All, []string{viaAPI, viaWatson, viaPage, viaMQTT}},
	}...)
}

// allows reports whether somebody with the given rights may see the marker.
func (m marker) allows(rights rbac.Held) bool {
	whole := rbac.AllowForAll(rbac.Holder{Member: true, Rights: rights})
	if whole&m.also != 0 {
		return true
	}
	if len(m.needs) == 0 {
		return false
	}
	if m.wholeOrg {
		return whole.Covers(rbac.Of(m.needs...))
	}
	return rights.Set().Covers(rbac.Of(m.needs...))
}

// in reports whether content has the marker, as text or in base64.
func (m marker) in(content string) bool {
	return slices.ContainsFunc(spellings(m.text), func(s string) bool { return strings.Contains(content, s) })
}

// spellings returns text, and what base64 makes of it at each of three alignments. A reading is also found as
// dashboards and messages round it, which drops its last digit.
func spellings(text string) []string {
	all := []string{text}
	if text == hallReading || text == yardReading {
		all = append(all, text[:len(text)-1])
	}
	for skip := range 3 {
		rest := text[skip:]
		all = append(all, base64.StdEncoding.EncodeToString([]byte(rest[:len(rest)/3*3])))
	}
	return all
}
