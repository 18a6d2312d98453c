package history

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func TestThePastOfATotalCountsItsGaps(t *testing.T) {
	t.Parallel()
	h := newMeters(t)
	var readings []tsdb.Reading
	for i := range 3 {
		at := time.Now().Add(time.Duration(i-10) * time.Minute).UnixMilli()
		readings = append(readings, tsdb.Reading{Name: tsdb.Name{Source: "meter:a", Channel: "used"}, Time: at, Value: 2})
	}
	require.Value(h.Store.Append(t.Context(), recordedOrg, readings, nil))
	h.define("cost", "($previous(cost) ?? 0) + used * metadata.price")
	if job := h.backfill("cost"); job.Gaps != 3 || !strings.Contains(job.Gap, "price") {
		t.Errorf("%+v, want three gaps for lack of the price", job)
	}
	h.want("a", "cost")
}
