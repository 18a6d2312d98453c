package agent

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/plant"
	history "github.com/keepmq/keepmq/internal/telemetry/reading"
)

func TestTheHistoryGetsANumberWithItsSpelling(t *testing.T) {
	now := time.Now()
	payload := require.Value(encodeEvent("s", map[string]plant.Field{"v": {Value: 1.1, Spelling: "1.10", Time: now, Unit: "V"}}))
	values := history.ParseEvent(history.Message{Payload: payload, Arrived: now}).Values
	if !slices.ContainsFunc(values, func(v history.Value) bool { return v.Number == 1.1 && v.String() == "1.10" }) {
		t.Errorf("%s gives %v", payload, values)
	}
}
