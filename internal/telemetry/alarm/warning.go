package alarm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	// maxSampled bounds the channels of a rule that are read to tell texts from numbers.
	maxSampled = 20
	// maxSearched bounds the channels of one name that are searched for single devices that send text.
	maxSearched = 10_000
	// maxNamedInWarning is how many of those devices a warning names.
	maxNamedInWarning = 3
)

func (s *Service) withWarning(ctx context.Context, a iam.Actor, reader *history.Reader, r Rule) Rule {
	all := []Rule{r}
	s.warn(ctx, reader, all)
	if s.Access.May(ctx, a, reader.Org(), rbac.AlertRead, rbac.WholeOrg) != nil {
		return all[0]
	}
	if err := s.addAudiences(ctx, a, reader.Org(), all); err != nil {
		s.Log.Info("an alarm rule cannot be checked against the contacts", "err", err)
	}
	return all[0]
}

// warn sets the Warning of each rule that currently cannot raise an alarm. Rules are useful
// without a warning, so an error is only logged.
func (s *Service) warn(ctx context.Context, reader *history.Reader, rules []Rule) {
	var err error
	texts := textSources{}
	for i, r := range rules {
		if rules[i].Warning, err = s.warning(ctx, reader, r, texts); err != nil {
			s.Log.Info("alarm rules cannot be checked against the history", "err", err)
			return
		}
	}
}

func (s *Service) warning(ctx context.Context, reader *history.Reader, r Rule, texts textSources) (string, error) {
	if !reader.Enabled {
		return warning.HistoryOff + ", so the rule gets no readings until you turn it on", nil
	}
	if r.Source != "" && !reader.Covers(r.Source) {
		return "history does not record this topic; keepmq history enable --topic sets the topics", nil
	}
	if problem, err := s.scopeProblem(ctx, reader.Org(), r); err != nil || problem != "" {
		return problem, err
	}
	channels, err := s.sample(ctx, reader, r, r.Channel, maxSampled)
	if err != nil {
		return "", err
	}
	if len(channels) > 0 {
		if problem, err := mismatch(ctx, reader, r, channels); err != nil || problem != "" {
			return problem, err
		}
		return s.unjudged(ctx, reader, r, texts)
	}
	text := "the rule matches no channel yet: " + r.nobodyHas() + " " + reading.QuoteChannel(r.Channel)
	labelled, err := s.labelled(ctx, reader, r)
	if err != nil {
		return "", err
	}
	if len(labelled) > 0 && labelled[0] != r.Channel {
		return text + ", which is a label; did you mean " + reading.QuoteChannel(labelled[0]) + "?", nil
	}
	name, err := s.suggest(ctx, reader, r)
	if err != nil {
		return "", err
	}
	if name != "" {
		return text + "; did you mean " + reading.QuoteChannel(name) + "?", nil
	}
	return text, nil
}

// sample returns up to limit channels of a name, with or without labels, of the sources that a rule selects.
func (s *Service) sample(ctx context.Context, reader *history.Reader, r Rule, channel string, limit int) (sample []history.Channel, err error) {
	fleet, err := reader.Fleet(ctx, selector.Selector{})
	if err != nil {
		return nil, err
	}
	isWatched := func(name string) bool { return name == channel || reading.IsLabelled(name, channel) }
	add := func(name tsdb.Name) {
		if c, ok := fleet.Channel(name); ok && isWatched(name.Channel) && len(sample) < limit {
			sample = append(sample, c)
		}
	}
	if r.Source != "" {
		names, err := s.History.Store.Names(ctx, reader.Org(), r.Source)
		for _, name := range names {
			add(name)
		}
		return sample, err
	}
	members, _, err := s.members(ctx, reader.Org(), &r)
	if err != nil {
		return nil, err
	}
	addAll := func(some []tsdb.Latest) error {
		for _, x := range some {
			if r.selects(x.Source, members) && x.Last.Text != reading.Continued {
				add(x.Name)
			}
		}
		if len(sample) == limit {
			return errFound
		}
		return nil
	}
	names, err := s.History.Store.ChannelNames(ctx, reader.Org())
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !isWatched(name.Channel) {
			continue
		}
		err := fleet.Latest(ctx, name.Channel, addAll)
		if errors.Is(err, errFound) {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	return sample, nil
}

// suggest returns the channel of the rule's sources that is nearest to the rule's own, or "".
func (s *Service) suggest(ctx context.Context, reader *history.Reader, r Rule) (string, error) {
	all, err := s.History.Store.ChannelNames(ctx, reader.Org())
	if err != nil {
		return "", err
	}
	var names []string
	for _, x := range all {
		names = append(names, x.Channel)
	}
	name := r.Channel
	for range maxSampled {
		names = slices.DeleteFunc(names, func(x string) bool { return x == name })
		name = reading.Nearest(r.Channel, names)
		if name == "" {
			break
		}
		if found, err := s.sample(ctx, reader, r, name, 1); err != nil || len(found) > 0 {
			return name, err
		}
	}
	return "", nil
}

func (r Rule) nobodyHas() string {
	switch {
	case r.Where != "":
		return "no device that the rule chooses has sent"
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
// A channel's meaning counts for more than its last reading, which may be older.
func mismatch(ctx context.Context, reader *history.Reader, r Rule, channels []history.Channel) (string, error) {
	_, _, numeric := r.equalsNumber()
	if r.Silent != 0 || numeric {
		return "", nil
	}
	displays, err := reader.Displays(ctx, channels...)
	if err != nil {
		return "", err
	}
	sampled := 0
	for _, c := range channels {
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
		isText := last.Text != ""
		if stated := displays[c.Name].OnlyValues(); stated != "" {
			isText = stated == resource.TextValues
		}
		if isText == (r.Equals != "") {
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
	return fmt.Sprintf("the channel %s holds text, which a limit or a rate ignores; to match a text, use equals", reading.QuoteChannel(r.Channel)), nil
}

// textSources caches, by channel, the sorted sources whose latest reading is a text.
type textSources map[string][]string

func (t textSources) of(ctx context.Context, reader *history.Reader, channel string) ([]string, error) {
	if sources, cached := t[channel]; cached {
		return sources, nil
	}
	fleet, err := reader.Fleet(ctx, selector.Selector{})
	if err != nil {
		return nil, err
	}
	var sources []string
	searched := 0
	err = fleet.Latest(ctx, channel, func(some []tsdb.Latest) error {
		for _, x := range some {
			if x.Last.Text != "" {
				sources = append(sources, x.Source)
			}
		}
		searched += len(some)
		if searched >= maxSearched {
			return errFound
		}
		return nil
	})
	if err != nil && !errors.Is(err, errFound) {
		return nil, err
	}
	slices.Sort(sources)
	t[channel] = sources
	return sources, nil
}

// unjudged names the devices that a limit or a rate cannot judge now, because their latest reading is a text.
func (s *Service) unjudged(ctx context.Context, reader *history.Reader, r Rule, texts textSources) (string, error) {
	if !r.needsNumbers() || r.Source != "" { // mismatch has checked a single source
		return "", nil
	}
	sources, err := texts.of(ctx, reader, r.Channel)
	if err != nil || len(sources) == 0 {
		return "", err
	}
	members, _, err := s.members(ctx, reader.Org(), &r)
	if err != nil {
		return "", err
	}
	sources = slices.DeleteFunc(slices.Clone(sources), func(source string) bool { return !r.selects(source, members) })
	if len(sources) == 0 {
		return "", nil
	}
	named := strings.Join(sources[:min(len(sources), maxNamedInWarning)], ", ")
	if len(sources) > maxNamedInWarning {
		named += " and others"
	}
	const text = "the channel %s of %s holds text, which a limit or a rate ignores; a rule with silent raises an alarm for that"
	return fmt.Sprintf(text, reading.QuoteChannel(r.Channel), named), nil
}

// missingScope returns a warning if the rule's type or group does not exist.
func (s *Service) missingScope(ctx context.Context, org auth.OrgID, r Rule) (string, error) {
	exists, noun, name := records.TypeExists, "type", r.Type
	if r.Group != "" {
		exists, noun, name = records.GroupExists, "group", r.Group
	}
	if name == "" {
		return "", nil
	}
	found, err := store.Read(store.ForOrg(ctx, string(org)), store.Assuming(s.DB), func(tx *store.Tx) (bool, error) {
		return exists(ctx, tx, org, name)
	})
	if err != nil || found {
		return "", err
	}
	return fmt.Sprintf("there is no %s %s", noun, safetext.Quote(name)), nil
}
