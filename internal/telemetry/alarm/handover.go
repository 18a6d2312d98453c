package alarm

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// handOver is a devices.HandoverHook. An alarm belongs to the customer in whose period it was raised. Standing alarms clear,
// so that the former customer's contacts are notified of their end. The next reading raises a new alarm for the next customer.
func (s *Service) handOver(ctx context.Context, tx *store.Tx, org auth.OrgID, h records.Handover) (string, error) {
	standing, err := s.clearStanding(ctx, tx, org, h.Source, reasonHandedOver)
	if err != nil {
		return "", err
	}
	if err := forgetProgress(ctx, tx, org, h.Source); err != nil {
		return "", err
	}
	if standing == 0 {
		return "", nil
	}
	s.dropWatches(tx, org, h.Source)
	return fmt.Sprintf("Its standing alarms are cleared (%d). Its next reading can raise them again.", standing), nil
}

// isOfFormerCustomer reports whether a change is about an excursion in late readings that began before a hand-over.
// Its alarm would tell the present customer's contacts.
func (c change) isOfFormerCustomer(tombstones records.Lineage) bool {
	return c.past != nil && slices.ContainsFunc(tombstones, func(t records.Tombstone) bool { return c.past.began < t.HandedOver })
}

// pastOf returns the devices of which some alarms are within reach, and the periods that are within reach.
func (s *Service) pastOf(ctx context.Context, org auth.OrgID, reach devices.Reach) (devices.Matcher, devices.Tenures, error) {
	within, err := s.Devices.PastMatcher(ctx, reach)
	if err != nil {
		return within, devices.Tenures{}, err
	}
	tenures, err := s.Devices.Tenures(ctx, org, reach.Viewer())
	return within, tenures, err
}

// formerReadings are the devices that a user's groups have handed over, and the periods in which the user may see their readings.
type formerReadings struct {
	devices nameset.Set
	tenures devices.Tenures
}

func (s *Service) receivedBefore(ctx context.Context, a iam.Actor, org auth.OrgID) (former formerReadings, err error) {
	ctx, reach, err := s.Devices.Reach(ctx, a, org, rbac.EventReceive, rbac.SomeDevices)
	if errs.CodeOf(err) == errs.Denied {
		return former, nil
	}
	if err != nil {
		return former, err
	}
	former.devices, err = s.Devices.Former(ctx, org, reach.Groups()...)
	if err != nil {
		return former, err
	}
	former.tenures, err = s.Devices.Tenures(ctx, org, reach.Viewer())
	return former, err
}

// redactUnless is redact for an alarm that may be of another customer's period.
func (a *Alarm) redactUnless(receivable access.DeviceSet, former formerReadings) {
	switch {
	case former.tenures.Hides(a.Source, a.Raised.UnixMilli()):
		a.redact(access.DeviceSet{})
	case !former.devices.Has(a.Source):
		a.redact(receivable)
	}
}
