package records

// Only iam names its tables. Where another area must join them to its own, it builds its
// statement from these fragments. The columns of the rows named here are part of their contract.

// Fragments about organisations.
const (
	// FromOrg has one row if the organisation $1 exists. An INSERT that selects from it
	// stores nothing for an organisation that has been deleted.
	FromOrg = ` FROM org WHERE id = $1 `
	// AllOrgs selects the id of every organisation.
	AllOrgs = `SELECT id FROM org`
	// Administrators selects the id of each person who administers the server.
	Administrators = `SELECT id FROM person WHERE admin`
	// LargeOrgs selects the ids of the organisations with more than $1 devices.
	LargeOrgs = `SELECT o.id FROM org o WHERE (SELECT 1 FROM device d WHERE d.org = o.id LIMIT 1 OFFSET $1) = 1`
	// EnabledOrgs selects the ids of the organisations that are not disabled.
	EnabledOrgs = `SELECT id FROM org WHERE NOT disabled`
	// GroupsCreatedAfter selects the id and created_at of the groups of the organisation $1 that are newer than the time that follows.
	GroupsCreatedAfter = `SELECT id, created_at FROM resource_group WHERE org = $1 AND created_at > `
	// EnabledAccounts selects the ids of the members and API keys of the organisation $1 that are not disabled.
	EnabledAccounts = `SELECT person FROM member WHERE org = $1 AND NOT disabled UNION ALL SELECT key FROM application WHERE org = $1 AND NOT disabled`
	// FromMembership has one row if the person $2 is a member of the organisation $1.
	FromMembership = ` FROM member WHERE org = $1 AND person = $2 `
	// MembersWithRole selects the column person for the members of the organisation $1 with
	// the role $2. More conditions may follow.
	MembersWithRole = `SELECT person FROM member WHERE org = $1 AND role = $2 `
)

// Fragments about devices. They call a device's row d, which suits devices.Reach.Where.
const (
	// FromAllDevices begins a query with joins. Its WHERE clause must name the organisation.
	FromAllDevices = ` FROM device d `
	// FromDevices has the devices of the organisation $1. More conditions may follow.
	FromDevices = FromAllDevices + `WHERE d.org = $1 `
	// FromDevice has the device of the organisation $1 with the type $2 and the id $3.
	FromDevice = FromDevices + `AND d.type = $2 AND d.id = $3 `
	// DeviceNames selects TYPE:ID for the devices of the organisation $1. More conditions may follow.
	DeviceNames = `SELECT d.type || ':' || d.id` + FromDevices
	// OwnersMetadata is the metadata of the device d that conditions see. It is sealed, like d.info: see OpenDetails.
	OwnersMetadata = `COALESCE(NULLIF(d.stated_metadata, ''), d.metadata)`
	// GroupsOfDevice selects the groups that the device of FromDevice was put into.
	GroupsOfDevice = `SELECT group_id FROM resource_group_device WHERE org = $1 AND type = $2 AND device = $3`
	// GroupsOfRow selects the groups of the device d.
	GroupsOfRow = `SELECT m.group_id FROM resource_group_device m WHERE m.org = d.org AND m.type = d.type AND m.device = d.id`
	// FromTypes has the device types t. Its WHERE clause must name the organisation.
	FromTypes = ` FROM device_type t `
	// JoinType joins the device d to its type t.
	JoinType = ` JOIN device_type t ON t.org = d.org AND t.id = d.type `
)

// JoinDevice joins a row with the columns org, type and device to its device d.
func JoinDevice(row string) string {
	return ` JOIN device d ON ` + isDeviceOf(row)
}

// FromDeviceOf has the device d of an outer row with the columns org, type and device.
// More conditions may follow.
func FromDeviceOf(row string) string {
	return FromAllDevices + `WHERE ` + isDeviceOf(row)
}

func isDeviceOf(row string) string {
	return `d.org = ` + row + `.org AND d.type = ` + row + `.type AND d.id = ` + row + `.device `
}

// IsListedIn is the condition that the device d was put into the group that a parameter names.
func IsListedIn(group string) string {
	return `EXISTS (SELECT 1 FROM resource_group_device g
		WHERE g.org = d.org AND g.type = d.type AND g.device = d.id AND g.group_id = ` + group + `)`
}

// ListedInAny selects the type and id of the devices that were put into some groups of
// the organisation $1. groups is a list of parameters with commas between them.
func ListedInAny(groups string) string {
	return `SELECT type, device FROM resource_group_device WHERE org = $1 AND group_id IN (` + groups + `)`
}

// JoinPerson joins the person p whose id is in a column.
func JoinPerson(column string) string {
	return ` JOIN person p ON p.id = ` + column + ` `
}
