package quota

import "fmt"

// perDevice is the amount that each registered device counts towards the defaults that grow with the fleet.
var perDevice = map[Limit]int64{OrgHistoryChannels: 50, OrgStateBytes: 4 * kib, OrgThings: 1, OrgOCSPCertificates: 2, OrgGroups: 1}

// NearPercent is the share of a limit from which its owner is warned.
const NearPercent = 80

// Growth describes how a limit's default grows, or returns "" if the default is fixed.
func (l Limit) Growth() string {
	switch {
	case l == OrgHistoryBytes:
		return "half of the data folder's disk"
	case perDevice[l] > 0:
		return fmt.Sprintf("%d for each registered device", perDevice[l])
	default:
		return ""
	}
}

// FixedDefaults returns Defaults without those that grow or that depend on the organisation or on other
// settings, so that one can tell whether they were set.
func FixedDefaults() Limits {
	fixed := Defaults().With(OrgHistoryBytes, 0).With(ClientQueueFull, 0).With(ClientSessionExpiry, 0)
	for l := range perDevice {
		fixed = fixed.With(l, 0)
	}
	return fixed
}

// ForDevices returns the defaults that are higher for an organisation with so many devices.
func ForDevices(devices int64) Limits {
	var all Limits
	for l, each := range perDevice {
		all = grown(l, devices*each).Over(all)
	}
	return all
}

// ForDisk returns the defaults that are higher on a disk of that size.
func ForDisk(bytes uint64) Limits { return grown(OrgHistoryBytes, int64(bytes/2/gib*gib)) }

func grown(l Limit, value int64) Limits {
	if value <= l.Default() {
		return Limits{}
	}
	return Limits{}.With(l, min(value, table[l].max))
}

// fleetLimits are those that a growing fleet approaches. OrgHistoryBytes has an alert of its own.
var fleetLimits = [...]Limit{
	OrgConnections, OrgSessions, OrgSubscriptions, OrgRetained, OrgRetainedBytes,
	OrgHistoryChannels, OrgStateBytes, OrgThings, OrgOCSPCertificates, OrgGatewayDevices, OrgGroups,
}

// Near returns the fleet limits that are used to NearPercent or more.
func (s Limits) Near(used map[Limit]int64) []Limit {
	var near []Limit
	for _, l := range fleetLimits {
		if used[l]*100 >= s.Get(l)*NearPercent {
			near = append(near, l)
		}
	}
	return near
}
