package alarm

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// maxSampled bounds the channels of a rule that are read to tell texts from numbers.
const maxSampled = 20

func (s *Service) withWarning(ctx context.Context, reader *history.Reader, r Rule) Rule {
	all := []Rule{r}
	s.warn(ctx, reader, all)
	return all[0]
}

// warn sets the Warning of each rule that cannot raise an alarm as things are. Rules are of
// use without it, so an error is only logged.
func (s *Service) warn(ctx context.Context, reader *history.Reader, rules []Rule) {
	if len(rules) == 0 {
		return
	}
	channels, err := reader.Channels(ctx, "")
	if err != nil {
		s.Log.Info("alarm rules cannot be checked against the history", "err", err)
		return
	}
	byName := map[string][]history.Channel{}
	for _, c := range channels {
		byName[c.Channel] = append(byName[c.Channel], c)
	}
	for i, r := range rules {
		if rules[i].Warning, err = s.warning(ctx, reader, r, byName); err != nil {
			s.Log.Info("alarm rules cannot be checked against the history", "err", err)
			return
		}
	}
}

func (s *Service) warning(ctx context.Context, reader *history.Reader, r Rule, byName map[string][]history.Channel) (string, error) {
	if !reader.Enabled {
		return "history is off, so the rule gets no readings; run keepmq history enable", nil
	}
	if r.Source != "" && !reader.Covers(r.Source) {
		return "history does not record this topic; keepmq history enable --topic sets the topics", nil
	}
	if problem, err := s.missingScope(ctx, reader.Org(), r); err != nil || problem != "" {
		return problem, err
	}
	var members map[string]bool
	if r.Group != "" {
		err := s.DB.View(store.ForOrg(ctx, string(reader.Org())), func(tx *store.Tx) (err error) {
			members, err = groupMembers(ctx, tx, reader.Org(), r.Group)
			return err
		})
		if err != nil {
			return "", err
		}
	}
	selected := func(c history.Channel) bool { return r.selects(c.Source, members) }
	if slices.ContainsFunc(byName[r.Channel], selected) {
		return mismatch(ctx, r, byName[r.Channel], selected)
	}
	text := "the rule matches no channel yet: " + r.nobodyHas() + " " + reading.QuoteChannel(r.Channel)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(byName)), func(name string) bool { return !slices.ContainsFunc(byName[name], selected) })
	if name := nearest(r.Channel, names); name != "" {
		return text + "; did you mean " + reading.QuoteChannel(name) + "?", nil
	}
	return text + "; keepmq history list shows the channels", nil
}

func (r Rule) nobodyHas() string {
	switch {
	case r.Source != "":
		return safetext.Quote(r.Source) + " has not sent"
	case r.Type != "":
		return "no device of this type has sent"
	case r.Group != "":
		return "no device in this group has sent"
	}
	return "no device has sent"
}

// mismatch warns if a rule compares numbers and its channels hold only texts, or the reverse.
func mismatch(ctx context.Context, r Rule, channels []history.Channel, selected func(history.Channel) bool) (string, error) {
	_, _, numeric := r.equalsNumber()
	if r.Silent != 0 || numeric {
		return "", nil
	}
	sampled := 0
	for _, c := range channels {
		if !selected(c) || sampled == maxSampled {
			continue
		}
		var last tsdb.Point
		var found bool
		err := c.Read(ctx, func(v tsdb.View) (err error) {
			last, found, err = v.Last()
			return err
		})
		if err != nil {
			return "", err
		}
		if !found {
			continue
		}
		if (last.Text != "") == (r.Equals != "") {
			return "", nil
		}
		sampled++
	}
	switch {
	case sampled == 0:
		return "", nil
	case r.Equals != "":
		return fmt.Sprintf("the channel %s holds numbers, which never equal this text; true and false count as 1 and 0", reading.QuoteChannel(r.Channel)), nil
	}
	return fmt.Sprintf("the channel %s holds text, which a limit or a rate ignores; to match a text, use equals, as in --equals ON", reading.QuoteChannel(r.Channel)), nil
}

// missingScope says so if the rule's type or group does not exist.
func (s *Service) missingScope(ctx context.Context, org auth.OrgID, r Rule) (string, error) {
	exists, noun, name := records.TypeExists, "type", r.Type
	if r.Group != "" {
		exists, noun, name = records.GroupExists, "group", r.Group
	}
	if name == "" {
		return "", nil
	}
	found, err := store.Read(store.ForOrg(ctx, string(org)), s.DB, func(tx *store.Tx) (bool, error) {
		return exists(ctx, tx, org, name)
	})
	if err != nil || found {
		return "", err
	}
	return fmt.Sprintf("there is no %s %s; keepmq %s list shows them", noun, safetext.Quote(name), noun), nil
}

// nearest returns the first of names that is closest to name, or "" if none is close. A
// name also is close to one with a path before it, as celsius is to motor.celsius.
func nearest(name string, names []string) (best string) {
	want := []rune(strings.ToLower(name))
	limit := len(want)/3 + 1 // one more than the distance that is accepted
	fallback := ""
	for _, candidate := range names {
		lower := strings.ToLower(candidate)
		if d := editDistance(want, []rune(lower), limit); d < limit {
			best, limit = candidate, d
		}
		field := lower[strings.LastIndexByte(lower, '.')+1:]
		if fallback == "" && len(want) >= 3 && (strings.Contains(lower, string(want)) || editDistance(want, []rune(field), 2) < 2) {
			fallback = candidate
		}
	}
	if best == "" {
		return fallback
	}
	return best
}

// editDistance returns the optimal string alignment distance of a and b, which counts
// insertions, deletions, substitutions and swaps of neighbours. It gives up at limit.
func editDistance(a, b []rune, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit {
		return limit
	}
	older, previous, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		older, previous, row = previous, row, older
		row[0] = i
		for j := 1; j <= len(b); j++ {
			substitution := previous[j-1]
			if a[i-1] != b[j-1] {
				substitution++
			}
			row[j] = min(previous[j]+1, row[j-1]+1, substitution)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], older[j-2]+1)
			}
		}
		if slices.Min(row) >= limit {
			return limit
		}
	}
	return min(row[len(b)], limit)
}
