package presence

// SQL for queries of other packages that have a row t with the columns org, type and
// device, and its device d from records.JoinDevice.
const (
	// JoinConnections adds the device's own connection c and its gateway's g.
	JoinConnections = ` LEFT JOIN client_state c ON c.org = t.org
			AND c.client = CASE d.class WHEN 'Gateway' THEN 'g:' ELSE 'd:' END || t.org || ':' || t.type || ':' || t.device
		LEFT JOIN client_state g ON g.org = t.org AND g.client = 'g:' || t.org || ':' || d.gateway_type || ':' || d.gateway_id `
	// IsOnline is the condition that one of them is connected.
	IsOnline = `COALESCE(c.connected OR g.connected, FALSE)`
	// ConnectionTimes are two columns: when the device last connected, and last disconnected.
	ConnectionTimes = `COALESCE(c.connected_at, g.connected_at), COALESCE(c.disconnected_at, g.disconnected_at)`
)

// SQL for queries of other packages that have a device d from records.FromAllDevices.
const (
	// JoinOwnConnection adds the device's own connection c, and its last report r.
	JoinOwnConnection = ` LEFT JOIN client_state c ON c.org = d.org AND c.uid = d.uid
		AND c.client = CASE d.class WHEN 'Gateway' THEN 'g:' ELSE 'd:' END || d.org || ':' || d.type || ':' || d.id
		LEFT JOIN last_report r ON r.org = d.org AND r.type = d.type AND r.device = d.id `
	// OwnConnection are three columns: whether it is connected, when it last disconnected, and when an application
	// or a gateway last sent an event for it. The times may be 0.
	OwnConnection = `COALESCE(c.connected, FALSE), COALESCE(c.disconnected_at, 0), COALESCE(r.reported_at, 0)`
)
