package plan

import "reflect"

// Equal reports whether two checked sources have the same keys and points.
func (s *Source) Equal(other *Source) bool { return reflect.DeepEqual(s, other) }

// Untouched returns the points that an earlier version of an MQTT source read and recorded in
// the same way. It maps their indexes in s to their indexes in old.
func (s *Source) Untouched(old *Source) map[int]int {
	untouched := map[int]int{}
	if s.Address != old.Address || s.Channel("") != old.Channel("") || s.TimeField != old.TimeField || s.TimeZone != old.TimeZone {
		return untouched
	}
	byName := map[string]int{}
	for i := range old.Points {
		byName[old.Points[i].Name] = i
	}
	for i := range s.Points {
		was, known := byName[s.Points[i].Name]
		if known && reflect.DeepEqual(&s.Points[i], &old.Points[was]) {
			untouched[i] = was
		}
	}
	return untouched
}
