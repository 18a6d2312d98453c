package simulate

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

// A simulation's organisation is recognised by its name together with the start of its id, which
// nobody can change. Both are stored on the server, so they outlive a killed process. Renaming the
// organisation makes it an ordinary one.
const (
	OrgName   = "Nordfrisch (simulated)"
	orgPrefix = "sim"
)

// ErrKept says that somebody has made a simulation's organisation their own, so it is not removed.
var ErrKept = errors.New("is kept")

func hasStatus(err error, status int) bool {
	var refusal *client.Error
	return errors.As(err, &refusal) && refusal.Status == status
}

// createOrg tries several ids, because that of a deleted organisation is never given again.
func createOrg(ctx context.Context, api *client.Client) (string, error) {
	const attempts = 10
	// An interrupted request could leave an organisation that the caller does not know of.
	ctx = context.WithoutCancel(ctx)
	var err error
	for range attempts {
		id := orgPrefix + strings.ToLower(rand.Text()[:3])
		_, err = api.CreateOrg(ctx, client.NewOrg{ID: id, Name: OrgName})
		if err == nil {
			return id, nil
		}
		if !hasStatus(err, http.StatusConflict) {
			break
		}
	}
	return "", fmt.Errorf("create an organisation for the fleet: %w", err)
}

func isSimulated(org client.Org) bool {
	return org.Name == OrgName && strings.HasPrefix(org.ID, orgPrefix)
}

// Find returns the ids of the organisations that simulations have made.
func Find(ctx context.Context, api *client.Client) ([]string, error) {
	var found []string
	query := client.ListOrgsQuery{Limit: 1000}
	for {
		page, err := api.ListOrgs(ctx, query)
		if err != nil {
			return nil, fmt.Errorf("list organisations: %w", err)
		}
		for _, org := range page.Items {
			if isSimulated(org) {
				found = append(found, org.ID)
			}
		}
		if page.Next == "" {
			return found, nil
		}
		query.After = page.Next
	}
}

// devicesOf lists the first of an organisation's devices that meet a condition. Its limit exceeds the size of the cold-chain fleet.
func devicesOf(ctx context.Context, api *client.Client, org, where string) ([]client.Device, error) {
	page, err := api.ListDevices(ctx, org, client.ListDevicesQuery{Limit: 1000, Where: where})
	if err != nil {
		return nil, fmt.Errorf("list the devices of %s: %w", org, err)
	}
	return page.Items, nil
}

// Running reports whether devices are connected to a simulation's organisation.
func Running(ctx context.Context, api *client.Client, org string) (bool, error) {
	devices, err := devicesOf(ctx, api, org, "")
	return slices.ContainsFunc(devices, func(d client.Device) bool { return d.Connected }), err
}

// Remove deletes a simulation's organisation with all that is in it. It returns ErrKept
// for one that was renamed or has other devices.
func Remove(ctx context.Context, api *client.Client, org string) error {
	current, err := api.GetOrg(ctx, org)
	if hasStatus(err, http.StatusNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("remove organisation %s: %w", org, err)
	}
	if !isSimulated(current) {
		return fmt.Errorf("organisation %s %w, because it was renamed", org, ErrKept)
	}
	devices, err := devicesOf(ctx, api, org, fmt.Sprintf("manufacturer != %q", meterMaker))
	if err != nil {
		return err
	}
	fleet := newFleet(time.Time{})
	for _, found := range devices {
		if !slices.ContainsFunc(fleet, func(d *device) bool { return d.id == found.Type && d.name == found.ID }) {
			return fmt.Errorf("organisation %s %w, because somebody has added the device %s:%s", org, ErrKept, found.Type, found.ID)
		}
	}
	err = api.DeleteOrg(ctx, org)
	for hasStatus(err, http.StatusConflict) && sleep.For(ctx, time.Second) { // a large one takes longer than a request
		err = api.DeleteOrg(ctx, org)
	}
	if err != nil && !hasStatus(err, http.StatusNotFound) {
		return fmt.Errorf("remove organisation %s: %w", org, err)
	}
	return nil
}
