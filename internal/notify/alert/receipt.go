package alert

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/notify/chat"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Twilio accepts an SMS at once, and learns later whether the carrier has delivered it. So an accepted one counts as
// delivered, and its status is fetched until that is final, for at most receiptFor.
const (
	receiptEvery = 20 * time.Second
	receiptFor   = 10 * time.Minute
	maxReceipts  = 200 // in one round

	// A test waits for its status, since somebody is watching.
	testReceiptEvery = time.Second
	testReceipts     = 8
)

// fetchStatus asks the service what has become of a message. If that fails, the status is not known yet.
func (s *Service) fetchStatus(ctx context.Context, to chat.Destination, receipt string) chat.Status {
	url, header := to.StatusRequest(receipt)
	body, err := s.Webhooks.Get(ctx, url, header)
	if err != nil {
		return chat.Status{}
	}
	return to.ReadStatus(body)
}

// awaitReceipt waits some seconds for the status of a test, and returns its failure.
func (s *Service) awaitReceipt(ctx context.Context, to chat.Destination, o *outcome) error {
	for range testReceipts {
		status := s.fetchStatus(ctx, to, o.receipt)
		if status.Failure != "" {
			return errs.E(errs.NotFound, "%s", status.Failure)
		}
		if status.Delivered {
			o.receipt = ""
		}
		if !status.Underway || !sleep.For(ctx, testReceiptEvery) {
			return nil
		}
	}
	return nil
}

// checkReceipts fetches the status of the messages that await one.
func (s *Service) checkReceipts(ctx context.Context) error {
	const q = `SELECT ` + deliveryColumns + ` FROM alert_delivery WHERE state = 'delivered' AND next_at = $1 ORDER BY ended_at LIMIT $2`
	all, failed := view[Delivery](store.ForAll(ctx), s.DB, q, awaitsReceipt, maxReceipts)
	for _, d := range all {
		failed = errors.Join(failed, s.checkReceipt(iam.ForOrg(ctx, d.Org), d))
	}
	return failed
}

func (s *Service) checkReceipt(ctx context.Context, d Delivery) error {
	status, err := s.statusOf(ctx, d)
	if err != nil {
		return err
	}
	if status.Failure == "" && !status.Delivered && s.Now().Sub(d.Ended) < receiptFor {
		return nil
	}
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		tx.OnCommit(s.outbox.Wake)
		if err := markEnded(ctx, tx, d, 0); err != nil {
			return err
		}
		if status.Delivered {
			return s.resendRefused(ctx, tx, d)
		}
		if status.Failure == "" {
			return nil // some carriers send no receipts
		}
		d.State, d.Error = Failed, status.Failure
		const q = `UPDATE alert_delivery SET state = 'failed', last_error = $3 WHERE org = $1 AND id = $2`
		if err := sealed.Exec(ctx, tx, q, d.Org, d.ID, sealed.DeliveryError.Arg(d.Error, d.Org, d.ID)); err != nil {
			return err
		}
		if err := s.planRetry(ctx, tx, d, nil, 0); err != nil {
			return err
		}
		return s.deliveryFailed(ctx, tx, d, outcome{}, nil)
	})
}

// statusOf fetches the status of d. It returns the zero Status if the service can no longer be asked.
func (s *Service) statusOf(ctx context.Context, d Delivery) (chat.Status, error) {
	p, _ := d.payload()
	found, err := s.contactsByID(ctx, s.DB, d.Org, []string{d.Contact})
	if err != nil || len(found) == 0 || found[0].Disabled || p.Routing.Receipt == "" || s.Now().Sub(d.Ended) > day {
		return chat.Status{}, err
	}
	url, err := s.address(ctx, found[0])
	if err != nil {
		return chat.Status{}, nil //nolint:nilerr // its next message reports the damage
	}
	return s.fetchStatus(ctx, found[0].chatDestination(url), p.Routing.Receipt), nil
}
