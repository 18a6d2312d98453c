package alert

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const maxDigest = 100 // alerts in one e-mail

// digests stores the daily e-mails that are due, and returns how many contacts it looked at.
func (s *Service) digests(ctx context.Context) (int, error) {
	now := s.Now().UTC()
	const q = `SELECT ` + contactColumns + ` FROM contact WHERE digest_at > 0 AND digest_at <= $1 ORDER BY digest_at LIMIT 100`
	due, err := view[Contact](store.ForAll(ctx), s.DB, q, now.Add(-day).UnixMicro())
	if err != nil {
		return 0, err
	}
	for _, c := range due {
		if err := s.digest(iam.ForOrg(ctx, c.Org), c, now); err != nil {
			return 0, fmt.Errorf("make daily e-mail: %w", err)
		}
	}
	return len(due), nil
}

// digest stores the e-mail with the alerts for c since its last digest.
func (s *Service) digest(ctx context.Context, c Contact, now time.Time) error {
	all, err := s.alertsForDigest(ctx, c, now)
	if err != nil {
		return err
	}
	var entries []data
	for _, a := range all {
		chosen := c.Gets == GetsAll || (c.Gets == GetsAlarms) == strings.HasPrefix(a.Rule, "alarm.")
		if chosen && a.Severity().AtLeast(c.Severity) && len(entries) < maxDigest {
			entry := a.data()
			entry.Ended = a.State == Resolved && a.About().Kind == Condition
			entries = append(entries, entry)
		}
	}
	body, err := json.Marshal(entries)
	if err != nil {
		return err
	}
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		const q = `UPDATE contact SET digest_at = $3 WHERE org = $1 AND id = $2 AND digest_at = $4`
		unchanged, err := store.Affected(ctx, tx, q, c.Org, c.ID, now.UnixMicro(), c.digestAt)
		if err != nil || unchanged == 0 || len(entries) == 0 {
			return err
		}
		_, err = insertDelivery(ctx, tx, Delivery{Org: c.Org, Contact: c.ID, Kind: kindDigest, Target: c.Person, body: string(body), Created: now})
		return err
	})
}

// alertsForDigest returns the alerts since c's last daily e-mail, the latest first. For a member who is limited to
// groups, it builds them from that member's own alarms, because the alert of a storm counts everybody's alarms.
func (s *Service) alertsForDigest(ctx context.Context, c Contact, now time.Time) (all []Alert, err error) {
	r, err := s.recipient(ctx, c)
	if err != nil || r.Problem != "" {
		return nil, err
	}
	if !r.Scoped() {
		const q = `SELECT ` + alertColumns + ` FROM alert WHERE org = $1
			AND (first_at > $2 AND first_at <= $3 OR all_clear_at > $2 AND all_clear_at <= $3) ORDER BY first_at DESC LIMIT $4`
		return view[Alert](ctx, s.DB, q, c.Org, c.digestAt, now.UnixMicro(), maxAlerts)
	}
	add := func(n AlarmNotice, severity Severity, cleared bool) {
		a := n.alert(c.Org, severity, n.Summary())
		if cleared {
			a.State = Resolved
		}
		all = append(all, a)
	}
	err = s.Alarms.EachRaised(ctx, c.Org, r.reach, time.UnixMicro(c.digestAt), now, maxAlerts, add)
	return all, err
}

// sendDigest e-mails those entries of a digest that r may still read.
func (s *Service) sendDigest(ctx context.Context, d Delivery, r *Recipient) (err error) {
	var all, kept []data
	if err := json.Unmarshal([]byte(d.body), &all); err != nil {
		return fmt.Errorf("read delivery: %w", err)
	}
	for _, entry := range all {
		var now CurrentAlarm
		if entry.Alarm != nil {
			if now, err = s.Alarms.Current(ctx, d.Org, entry.Alarm.ID); err != nil {
				return err
			}
		}
		if r.Excludes(now.Device) == "" {
			entry.redact(r.withheldFor(now.Device))
			kept = append(kept, entry)
		}
	}
	if len(kept) == 0 {
		return withdrawal("its person may see none of the devices")
	}
	return s.sendMail(ctx, d, r, func(orgName string) mailqueue.Content {
		c := listLetter(kept, orgName)
		if r.Scoped() {
			c.Button, c.Link = "Open the alarms", "/alarms?org="+string(d.Org)
		}
		if len(all) == maxDigest {
			c.After = []string{"These are only the latest. The console has the others."}
		}
		return c
	})
}
