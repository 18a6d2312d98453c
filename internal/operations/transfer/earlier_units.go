package transfer

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/keepmq/keepmq/internal/base/csvcell"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// writeEarlierUnits names the readings that are not in their channel's present unit, if there are any.
func (x *export) writeEarlierUnits(ctx context.Context, r *history.Reader) error {
	changes, err := r.AllUnitChanges(ctx)
	if err != nil || len(changes) == 0 {
		return err
	}
	rows := [][]string{{"type or device", "channel", "before", "unit"}}
	for _, c := range changes {
		before := time.UnixMilli(c.At).UTC().Format(time.RFC3339Nano)
		rows = append(rows, []string{csvcell.Escape(cmp.Or(c.Type, c.Source)), csvcell.Escape(c.Channel), before, csvcell.Escape(c.Unit)})
	}
	w, err := x.create(unitsFile)
	if err != nil {
		return err
	}
	return csv.NewWriter(w).WriteAll(rows)
}

// earlierUnitsToDo returns a reminder if the export has such readings, since an import does not mark them.
func (a *Archive) earlierUnitsToDo() []string {
	if _, err := fs.Stat(a.files, unitsFile); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return []string{fmt.Sprintf("Correct the readings that %s names: they are in an earlier unit, and are not marked here. "+
		"Or convert them on the old server with keepmq type channel --past convert, and export again.", unitsFile)}
}
