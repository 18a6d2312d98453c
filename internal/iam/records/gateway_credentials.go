package records

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Whoever has a gateway's credential acts for all its devices, also for those that are attached later. So when an
// account that is limited to groups issues one, it is stored with those groups as a limited credential.
//
// Invariant: while a gateway has limited credentials, it registers no devices, and acts only for the attached
// devices that are within the groups of each of them. That holds whichever credential it connects with, because
// all of them share its session.
//
// For example, north rotates the token of its hub, and the owner later gives a pump behind it to south. The hub
// stops acting for that pump at once. It acts for it again when the owner has replaced north's token.

// maxLimitedCredentials bounds the limited credentials of one gateway, because each is checked for each of the gateway's devices.
const maxLimitedCredentials = 100

// CutOffFromGateway is the condition that a limited credential keeps the gateway of the device d from acting for it.
const CutOffFromGateway = `EXISTS (SELECT 1 FROM gateway_credential c
	WHERE c.org = d.org AND c.type = d.gateway_type AND c.device = d.gateway_id AND c.incident = ''
	AND NOT EXISTS (SELECT 1 FROM gateway_credential_group g WHERE g.org = c.org AND g.credential = c.id
		AND (g.group_id = '` + GatewayGroups + `' || c.org || ':' || c.type || ':' || c.device OR g.group_id IN (` + GroupsOfRow + `))))`

// FromAttached has the devices d that are attached to the gateway of the organisation $1 with the type $2 and the id $3.
const FromAttached = FromDevices + `AND d.gateway_type = $2 AND d.gateway_id = $3 AND d.gateway_id <> '' `

// A LimitedCredential is a token or an enrolment of a gateway, issued by an account that is limited to Groups.
type LimitedCredential struct {
	ID           string // for an enrolment, the id of that
	TokenVersion int    // 0 for an enrolment
	Groups       []string
}

// InsertLimitedCredential stores a new credential of a gateway.
func InsertLimitedCredential(ctx context.Context, tx *store.Tx, gateway Device, c LimitedCredential) error {
	count, err := CountLimitedCredentials(ctx, tx, gateway)
	if err != nil {
		return err
	}
	if count >= maxLimitedCredentials {
		return errs.E(errs.Exhausted, "gateway %s has %d credentials from limited accounts; revoke its certificates, or let its enrolment tokens expire",
			gateway.Name(), count)
	}
	const q = `INSERT INTO gateway_credential (org, id, type, device, token_version) VALUES ($1, $2, $3, $4, $5)`
	if err := store.Exec(ctx, tx, q, gateway.Org, c.ID, gateway.Type, gateway.ID, c.TokenVersion); err != nil {
		return fmt.Errorf("insert limited credential: %w", err)
	}
	for _, group := range c.Groups {
		const q = `INSERT INTO gateway_credential_group (org, credential, group_id)
			SELECT org, $2, id FROM resource_group WHERE org = $1 AND id = $3 AND state <> 'deleting'`
		if err := store.Exec(ctx, tx, q, gateway.Org, c.ID, group); err != nil {
			return fmt.Errorf("insert group of limited credential: %w", err)
		}
	}
	return nil
}

// CountLimitedCredentials returns how many credentials limit a gateway.
func CountLimitedCredentials(ctx context.Context, from store.Viewer, gateway Device) (int, error) {
	const q = `SELECT COUNT(*) FROM gateway_credential WHERE org = $1 AND type = $2 AND device = $3 AND incident = ''`
	count, err := store.Value[int](ctx, from, q, gateway.Org, gateway.Type, gateway.ID)
	return count, errs.While("count limited credentials", err)
}

// PruneLimitedCredentials deletes the limited credentials that nobody can use any more, and returns their gateways, whose
// grants widen. A name without an ID stands for all gateways. An expired certificate still counts, because it may be renewed.
func PruneLimitedCredentials(ctx context.Context, tx *store.Tx, org auth.OrgID, gateway DeviceName, now time.Time) ([]auth.Principal, error) {
	q := `DELETE FROM gateway_credential AS c WHERE c.org = $1 AND c.incident = ''
		AND NOT EXISTS (SELECT 1` + FromDeviceOf("c") + `
			AND (d.token_version = c.token_version OR d.token_version = c.token_version + 1 AND d.old_until > $2))
		AND NOT EXISTS (SELECT 1 FROM enrolment e WHERE e.id = c.id AND e.expires_at > $2)
		AND NOT EXISTS (SELECT 1 FROM device_certificate x WHERE x.org = c.org AND x.type = c.type AND x.device = c.device AND x.line = c.id)`
	args := []any{org, now.UnixMicro()}
	if gateway.ID != "" {
		q += ` AND c.type = $3 AND c.device = $4`
		args = append(args, gateway.Type, gateway.ID)
	}
	names, err := ReadNames(ctx, tx, q+` RETURNING type, device`, args...)
	return GatewayPrincipals(org, names), errs.While("delete ended credentials", err)
}

// GatewayPrincipals returns the principals with which the gateways connect.
func GatewayPrincipals(org auth.OrgID, gateways []DeviceName) []auth.Principal {
	var all []auth.Principal
	for _, name := range gateways {
		all = append(all, auth.Principal{Org: org, Kind: auth.Gateway, ID: name.String()})
	}
	return all
}
