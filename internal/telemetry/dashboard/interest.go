package dashboard

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// An interest describes the data that a view depends on. It may cover too much, which costs a needless read, but never too little.
type interest struct {
	sources    map[string]bool // devices as TYPE:ID, and topics
	prefixes   []string        // of sources with too many devices to list: "TYPE:", or "" for all
	channels   map[string]bool
	anyChannel bool
	states     bool // it shows more than readings: alarms, connections, commands or desired state
}

// readingKinds are the panels that show nothing but readings.
var readingKinds = []string{KindSeries, KindValue, KindGauge, KindBar, KindTimeline, KindConsumption}

func (in *interest) hasChannel(name string) bool { return in.anyChannel || in.channels[name] }

func (in *interest) hasPrefixOf(source string) bool {
	return slices.ContainsFunc(in.prefixes, func(prefix string) bool { return strings.HasPrefix(source, prefix) })
}

// interest finds what the view depends on. Loading it afterwards reuses the devices that were selected.
func (v *View) interest(ctx context.Context) (*interest, error) {
	automatic := v.ID == "" // it gains a panel with each new channel
	in := &interest{sources: map[string]bool{v.Device: true}, channels: map[string]bool{}, anyChannel: automatic}
	for _, p := range v.Definition.Panels {
		if p.Kind == KindText {
			continue
		}
		in.states = in.states || !slices.Contains(readingKinds, p.Kind)
		if p.Kind == KindAlarms {
			continue
		}
		in.anyChannel = in.anyChannel || p.Kind == KindMap // a position has many names
		for _, source := range (&Content{Panel: p}).orAll() {
			if err := in.add(ctx, v, source); err != nil {
				return nil, err
			}
		}
	}
	return in, nil
}

func (in *interest) add(ctx context.Context, v *View, source PanelSource) error {
	in.channels[source.Channel] = true
	found, err := v.Select(ctx, source, MaxDevices+1)
	if err != nil && errs.CodeOf(err) != errs.Invalid { // which is for the panel to report
		return err
	}
	if len(found) <= MaxDevices {
		for _, s := range found {
			in.sources[s.Name] = true
		}
		return nil
	}
	prefix := ""
	if source.Type != "" {
		prefix = source.Type + ":"
	}
	if !slices.Contains(in.prefixes, prefix) {
		in.prefixes = append(in.prefixes, prefix)
	}
	return nil
}
