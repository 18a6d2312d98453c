package history

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/alert"
	"github.com/keepmq/keepmq/internal/auth"
)

const (
	maxNotices   = 20 // of an organisation at a time; further sources share one for each kind
	otherSources = "other sources"
	wholeHistory = "history" // in place of a source
	quotaKind    = "quota"

	// A notice is updated with its growing count, at intervals that double.
	firstUpdate = time.Second
	lastUpdate  = 5 * time.Minute
)

// notices tells an organisation of bad input. Each kind from each source is one alert for
// as long as alerts are merged, which counts what was left out in that time.
type notices struct {
	open map[noticeKey]*notice
}

type noticeKey struct{ source, kind string }

type notice struct {
	text    string
	lost    int
	since   time.Time
	changed bool // since it was raised last
	next    time.Time
	pause   time.Duration
}

func (n *notices) add(p problem, now time.Time) {
	key := noticeKey{p.source, p.kind}
	if n.open[key] == nil && len(n.open) >= maxNotices && p.source != wholeHistory {
		key.source = otherSources
		p.Text = fmt.Sprintf("The first was %.40s. %s", p.source, p.Text)
	}
	x := n.open[key]
	if x == nil {
		if n.open == nil {
			n.open = map[noticeKey]*notice{}
		}
		x = &notice{text: p.Text, since: now, changed: true, pause: firstUpdate}
		n.open[key] = x
	}
	x.lost += p.Lost
	x.changed = x.changed || p.Lost > 0
}

// send raises the notices that are due, or with all those that have changed. It reports
// whether some are left for later.
func (n *notices) send(ctx context.Context, raise func(context.Context, alert.Alert) error, org auth.OrgID, now time.Time, all bool) (waiting bool) {
	for key, x := range n.open {
		over := now.Sub(x.since) >= alert.Window
		if x.changed && (all || over || !now.Before(x.next)) {
			x.changed = raise(ctx, x.alert(org, key)) != nil
			x.next = now.Add(x.pause)
			x.pause = min(2*x.pause, lastUpdate)
		}
		if over && !x.changed {
			delete(n.open, key)
		}
		waiting = waiting || x.changed
	}
	return waiting
}

func (x *notice) alert(org auth.OrgID, key noticeKey) alert.Alert {
	a := alert.Alert{Org: org, Rule: "history.input", Subject: key.source + " (" + key.kind + ")", Summary: x.text}
	if key.kind == quotaKind {
		a.Rule = "history.full"
	}
	if x.lost > 0 {
		a.Summary = fmt.Sprintf("%d left out since %s. %s", x.lost, x.since.UTC().Format("15:04 UTC"), x.text)
	}
	return a
}

// warnIfFilling raises an alert if an organisation has used nine tenths of its quota.
func (s *Service) warnIfFilling(ctx context.Context, org auth.OrgID) error {
	quota, err := s.Quota(ctx, org)
	if err != nil {
		return err
	}
	used, err := s.Store.Bytes(ctx, org)
	if err != nil || used < quota/10*9 {
		return err
	}
	summary := fmt.Sprintf("The history takes %d of the %d bytes that the limit org.history_bytes allows.", used, quota)
	return s.Alerts.Raise(ctx, alert.Alert{Org: org, Rule: "history.filling", Subject: wholeHistory, Summary: summary})
}
