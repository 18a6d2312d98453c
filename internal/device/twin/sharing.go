package twin

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

// findTypes returns a function that gives a match the type of its device, where several types share the topic.
// It is for one batch, and waits at most once for devices to be registered.
func (f *feed) findTypes(ctx context.Context) func(*mapping.Match) error {
	awaited := f.s.AwaitDevices == nil
	return func(match *mapping.Match) error {
		typ, found, err := records.FindType(ctx, f.s.DB, f.org, f.topics, match.Type, match.Device)
		if err == nil && !found && !awaited {
			awaited = true
			f.s.AwaitDevices(ctx, f.org)
			typ, _, err = records.FindType(ctx, f.s.DB, f.org, f.topics, match.Type, match.Device)
		}
		match.Type = typ
		return err
	}
}
