package mgmt

// SQL for queries of other packages that have a row t with the columns org, type and device.
const (
	// JoinManaged keeps the rows of managed devices, and adds what each has declared as x.
	JoinManaged = ` JOIN managed_device x ON x.org = t.org AND x.type = t.type AND x.device = t.device `
	// JoinRequest adds the request q that t.request names, and the device's part m in it.
	JoinRequest = ` LEFT JOIN management_request q ON q.org = t.org AND q.id = t.request
		LEFT JOIN management_target m ON m.org = t.org AND m.request = t.request AND m.type = t.type AND m.device = t.device `
	// IsIdle is the condition that the device has no request in progress.
	IsIdle = `NOT EXISTS (SELECT 1 FROM management_target b WHERE b.org = t.org AND b.type = t.type AND b.device = t.device AND b.status = 1)`
)

// NamedVersion is SQL for the firmware version that the device d of records.FromDevices has declared as a managed device, or the empty text.
const NamedVersion = `COALESCE((SELECT m.named_version FROM managed_device m WHERE m.org = d.org AND m.type = d.type AND m.device = d.id), '')`
