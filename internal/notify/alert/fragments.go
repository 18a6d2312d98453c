package alert

// WebhookEnabled is SQL that selects whether the webhook $2 of the organisation $1 is
// enabled, and no row if it does not exist.
const WebhookEnabled = `SELECT NOT disabled FROM webhook WHERE org = $1 AND id = $2`
