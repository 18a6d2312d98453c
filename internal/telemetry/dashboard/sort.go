package dashboard

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// maxRanked returns how many devices a source of the panel may rank.
func (p Panel) maxRanked() int { return cmp.Or(kinds[p.Kind].maxLines, maxRanked) }

// firstChannel returns the channel of a table's first column, or "".
func (p Panel) firstChannel() string {
	for _, s := range p.Sources {
		if s.Channel != "" {
			return s.Channel
		}
	}
	return ""
}

// sortByValue sorts lines or rows in an order of Panel.Sort. Values that cannot be compared with the first unit come last.
func sortByValue[T any](all []T, order string, valueOf func(T) Value) {
	if order == "" {
		return
	}
	key := func(item T) float64 {
		v := valueOf(item)
		switch {
		case v.Last == nil || v.Last.Count == 0 || v.OtherUnit:
			return math.Inf(1)
		case order == Descending:
			return -v.Last.Mean()
		}
		return v.Last.Mean()
	}
	slices.SortStableFunc(all, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
}

// rankedIfLarge makes a sorted panel rank a source that is too large to list. Sorting only its first devices would miss the highest.
func (l *loader) rankedIfLarge(ctx context.Context, c *Content, source PanelSource) (PanelSource, error) {
	if c.Sort == "" || source.Combine != "" {
		return source, nil
	}
	found, err := l.firstSources(ctx, c, source)
	if len(found) <= MaxDevices {
		return source, err
	}
	source.Combine, source.Limit = Top, maxRanked
	if c.Sort == Ascending {
		source.Combine = Bottom
	}
	if c.Kind == KindTable {
		source.Channel = c.firstChannel()
	}
	c.note("these are the %s %d of more than %d devices", source.Combine, maxRanked, MaxDevices)
	return source, nil
}

// rowSources returns the devices that a source adds to a table. If one source ranks, the others add only their columns.
func (l *loader) rowSources(ctx context.Context, c *Content, source PanelSource) ([]history.Source, error) {
	if !source.Ranks() && slices.ContainsFunc(c.Sources, PanelSource.Ranks) {
		return nil, nil
	}
	source, err := l.rankedIfLarge(ctx, c, source)
	if err != nil {
		return nil, err
	}
	if !source.Ranks() {
		return l.sources(ctx, c, source)
	}
	var ofColumn Panel
	if source.Channel == c.firstChannel() {
		ofColumn = c.Panel
	}
	ranked, err := l.combinedLines(ctx, c, source, newUnitChoice(ofColumn))
	sources := make([]history.Source, len(ranked))
	for i, line := range ranked {
		sources[i] = line.channel.Owner()
	}
	return sources, err
}
