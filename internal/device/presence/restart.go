package presence

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A connectionlessDevice is a device that is online until it has been silent for some time.
type connectionlessDevice struct {
	who          auth.Principal
	offlineAfter time.Duration
}

// nobody marks all clients as disconnected when the server starts, except for those that were already
// noted since the start. Devices that need no connection to be online stay online, and their silence counts from now.
func (s *Service) nobody(ctx context.Context) error {
	s.mu.Lock()
	noted := maps.Clone(s.early)
	s.mu.Unlock()
	orgs, err := store.Column[auth.OrgID](store.ForAll(ctx), s.DB, `SELECT DISTINCT org FROM client_state WHERE connected`)
	if err != nil {
		return outage.Wrap(err)
	}
	var connectionless []connectionlessDevice
	for _, org := range orgs {
		kept, err := s.disconnectOrg(store.ForOrg(ctx, string(org)), org, noted)
		if err != nil {
			return outage.Wrap(err)
		}
		connectionless = append(connectionless, kept...)
	}
	s.mu.Lock()
	s.early = nil
	s.mu.Unlock()
	for _, x := range connectionless {
		s.resume(x)
	}
	return nil
}

// disconnectOrg marks the clients of one organisation as disconnected, except for those in noted. It returns the devices that stay online.
func (s *Service) disconnectOrg(ctx context.Context, org auth.OrgID, noted map[key]bool) ([]connectionlessDevice, error) {
	types, err := store.Read(ctx, s.DB, func(tx *store.Tx) (records.TypeMappings, error) {
		all, err := records.ReadTableSpecs(ctx, tx, org)
		return all[org].Types, err
	})
	if err != nil {
		return nil, err
	}
	connected, err := store.Collect(ctx, s.DB, (*storedClient).fields, selectClients+`org = $1 AND connected`, org)
	if err != nil {
		return nil, errs.While("list connected clients", err)
	}
	var kept []connectionlessDevice
	var gone []storedClient
	for _, c := range connected {
		if m := types[c.device.Type]; m != nil && m.OfflineAfter != 0 {
			kept = append(kept, connectionlessDevice{deviceOf(org, c.client), m.OfflineAfter})
		} else if !noted[c.key] {
			gone = append(gone, c)
		}
	}
	const disconnect = `UPDATE client_state SET connected = FALSE, disconnected_at = $3, cause = 'server', reason = 'the server was restarted'
		WHERE org = $1 AND client = $2 AND connected`
	return kept, s.changeClients(ctx, gone, disconnect, s.Now())
}

// A storedClient names a row of client_state.
type storedClient struct {
	key
	device records.DeviceName // zero for an application
}

const selectClients = `SELECT org, client, type, device FROM client_state WHERE `

func (c *storedClient) fields() []any { return []any{&c.org, &c.client, &c.device.Type, &c.device.ID} }

// changeClients runs a statement for each client, with its organisation, its identifier and a time, in short transactions.
func (s *Service) changeClients(ctx context.Context, clients []storedClient, statement string, at time.Time) error {
	for some := range slices.Chunk(clients, atOnce) {
		err := s.DB.Update(ctx, func(tx *store.Tx) error {
			for _, c := range some {
				if err := store.Exec(ctx, tx, statement, c.org, c.client, at.UnixMicro()); err != nil {
					return err
				}
				if c.device.ID != "" {
					s.watchers.DeviceChanged(tx, c.org, c.device.Type, c.device.ID)
				}
			}
			return nil
		})
		if err != nil {
			return errs.While("change the states of clients", err)
		}
	}
	return nil
}

// deviceOf is the reverse of clientOf.
func deviceOf(org auth.OrgID, client string) auth.Principal {
	kind := auth.Device
	if strings.HasPrefix(client, "g:") {
		kind = auth.Gateway
	}
	_, name, _ := strings.Cut(client, ":"+string(org)+":")
	return auth.Principal{Org: org, Kind: kind, ID: name}
}

// resume follows a device that is stored as online, without noting a change.
func (s *Service) resume(x connectionlessDevice) {
	m, now := s.mapped, s.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.devices[x.who]
	if d == nil {
		d = &mappedDevice{who: x.who, first: now}
		m.devices[x.who] = d
	}
	if d.online {
		return // it was heard since the start
	}
	d.online, d.heard, d.offlineAfter = true, now, x.offlineAfter
	s.mu.Lock()
	s.open[key{x.who.Org, clientOf(x.who)}]++
	s.mu.Unlock()
}
