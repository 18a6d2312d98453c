package alert

import (
	"context"
	"slices"
)

// prepareBundle counts a bundle again, for people and for a member who is limited to groups, and names a few of its devices.
func (s *Service) prepareBundle(ctx context.Context, p *payload, r *Recipient) (err error) {
	n, part := p.Data.Alarm, p.Routing.Bundle
	var tally Tally
	if r.Format != Standard {
		prompt := p.Type == typeOpened && !n.shown.delayed
		tally, err = s.Alarms.Tally(ctx, TallyRequest{Org: r.Org, Rule: n.Rule, Bundle: part.ID, Contact: r.ID, Reach: r.reach, IfCheap: prompt})
		if err != nil {
			return err
		}
	}
	if tally.Counted {
		n.shown.tally = &tally
	}
	if r.reach.Limited() {
		if tally.Total == 0 {
			return withdrawal("its person may see none of the devices")
		}
		n.Count = tally.Total
		p.Data.Summary = n.stormSummary(p.Type)
	}
	if p.isLateCount() && p.Type == typeResolved && part.Number > 0 && len(part.Sample) == 0 {
		return withdrawal("its count has said that they are over")
	}
	if err := s.nameDevices(ctx, n, r, part, tally); err != nil {
		return err
	}
	if p.Routing.Link && r.mayAcknowledgeSome() && !p.isLateCount() {
		s.addAcknowledgeLink(n, r, part.ID)
	}
	n.shown.zone, err = s.zoneFor(ctx, r, n.shown.Hours)
	return err
}

// isLateCount reports whether all alarms of a count for people were over when their readings arrived.
func (p payload) isLateCount() bool {
	n := p.Data.Alarm
	return n.Count > 0 && n.shown.tally != nil && n.shown.tally.Late >= n.Count
}

// maxNamed is how many devices a count names. maxNamedNews is how many of those may be named only because their alarms are new.
const (
	maxNamed     = 5
	maxNamedNews = 3
)

// nameDevices chooses the devices that a count names: some that are new since the last count, and the worst. As
// long as any alarm of the count has not cleared, it names no device whose alarm has.
func (s *Service) nameDevices(ctx context.Context, n *AlarmNotice, r *Recipient, part Part, tally Tally) error {
	ids := slices.Concat(tally.Worst, part.Sample)
	if part.Number > 0 {
		ids = slices.Concat(part.Sample[:min(len(part.Sample), maxNamedNews)], ids)
	}
	for _, id := range ids {
		if len(n.Devices) == maxNamed {
			break
		}
		now, err := s.Alarms.Current(ctx, r.Org, id)
		if err != nil {
			return err
		}
		outdated := tally.Standing > 0 && !now.Cleared.IsZero()
		if now.Source == "" || outdated || r.Excludes(now.Device) != "" || slices.Contains(n.Devices, now.Source) {
			continue
		}
		n.Devices = append(n.Devices, now.Source)
		if r.Format == Standard {
			continue
		}
		if err := s.describeSampled(ctx, &n.shown, r, now); err != nil {
			return err
		}
	}
	return nil
}
