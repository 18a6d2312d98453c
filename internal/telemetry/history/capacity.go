package history

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/readingfile"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// SourceChannels names channels of one source that an import would write to.
type SourceChannels struct {
	Source   string
	Channels []string
}

// SourceCapacity compares the channels that an import needs with a source's limit.
type SourceCapacity struct {
	Source    string                  // its full name
	New       int                     // how many of the named channels do not exist yet
	Available int                     // how many more channels the source may have
	Stated    []readingfile.Statement // by its type, about the named channels
}

// Capacity tells whoever may import how many channels an import would add to each source,
// and how many more the organisation may have. It stores and reserves nothing.
func (s *Service) Capacity(
	ctx context.Context, a iam.Actor, org auth.OrgID, wanted []SourceChannels,
) (sources []SourceCapacity, available int, err error) {
	r, err := s.importer(ctx, a, org)
	if err != nil {
		return nil, 0, err
	}
	limit, err := s.MaxChannels(ctx, org)
	if err != nil {
		return nil, 0, err
	}
	used, err := s.Store.Channels(ctx, org)
	if err != nil {
		return nil, 0, err
	}
	meanings, err := s.Meanings(ctx, org)
	if err != nil {
		return nil, 0, err
	}
	for _, w := range wanted {
		source, err := r.Source(ctx, w.Source)
		if err != nil {
			return nil, 0, err
		}
		names, err := s.Store.Names(ctx, org, source)
		if err != nil {
			return nil, 0, err
		}
		c := SourceCapacity{Source: source, Available: tsdb.MaxPerSource - len(names)}
		typ, _, _ := strings.Cut(source, ":")
		for _, channel := range w.Channels {
			if m := meanings[typ].Of(channel); m != nil && r.Table.IsDevice(source) {
				converted := m.Scales() || len(m.Missing) > 0
				c.Stated = append(c.Stated, readingfile.Statement{Device: w.Source, Channel: channel, Kind: m.Kind, Converted: converted})
			}
			if _, exists := slices.BinarySearchFunc(names, channel, compareChannel); !exists {
				c.New++
			}
		}
		sources = append(sources, c)
	}
	return sources, int(max(limit-used, 0)), nil
}

func compareChannel(name tsdb.Name, channel string) int {
	return strings.Compare(name.Channel, channel)
}
