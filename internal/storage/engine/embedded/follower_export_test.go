package embedded

import (
	"fmt"
	"slices"
)

// PebbleLogger keeps a store that a test opens quiet.
type PebbleLogger = pebbleLogger

// Describe waits until the Follower has loaded, and returns a sorted line for each thing that it has in memory.
func (f *Follower) Describe() (lines []string, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	m := f.mirror
	if m == nil {
		return nil, nil
	}
	<-m.loaded
	if m.err != nil {
		return nil, m.err
	}
	if err := m.catchUp(); err != nil {
		return nil, err
	}
	for _, v := range m.l.e.orgs.Range {
		o := v.(*org)
		for id := range o.wills {
			lines = append(lines, fmt.Sprint("will ", id))
		}
		for key, g := range o.groups {
			lines = append(lines, fmt.Sprintf("group %s %x of %d", o.id, key, len(*g.members.Load())))
		}
		for _, s := range o.sessions {
			record := s.record()
			record.held = s.storedAsHeld
			lines = append(lines, fmt.Sprintf("session %s %d %x %+v", o.id, s.number, record.append(nil), s.cursor))
			for sub := range s.subs.all {
				lines = append(lines, fmt.Sprintf("subscription %s %d %+v", o.id, s.number, s.asStored(sub.subscription())))
			}
		}
	}
	slices.Sort(lines)
	return lines, nil
}
