package mgmt

// RequestPending is SQL that selects whether devices have yet to finish the request $2 of the organisation $1.
const RequestPending = `SELECT EXISTS (SELECT 1 FROM management_target WHERE org = $1 AND request = $2 AND status = 1)`
