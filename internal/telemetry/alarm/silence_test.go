package alarm

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

func TestSilenceOfImportedDevices(t *testing.T) {
	t.Parallel()
	w := newWorld(t, records.ProfileIoT2)
	w.load("fridge:a", -86400, 1)
	w.load("fridge:deleted", -86400, 1)
	w.create(Rule{Silent: 20 * time.Second})
	w.pass(19)
	w.want()
	w.pass(2)
	w.want("fridge:a active")

	// An import after the rule counts from then.
	old := []reading.Value{{Channel: "celsius", Number: 1, Time: time.Now().Add(-time.Hour).UnixMilli()}}
	require.OK(t, w.History.Import(t.Context(), w.admin, w.org, "fridge:b", old))
	w.pass(19)
	w.want("fridge:a active")
	w.pass(2)
	w.restart(1)
	w.send("fridge:a", 1)
	w.want("fridge:a cleared", "fridge:b active")
}

func TestDisabledDeviceIsNotSilent(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	o.create(Rule{Name: "quiet", Silent: 20 * time.Second})
	o.send("fridge:a", 1)
	o.send("fridge:b", 1)
	o.exec(`UPDATE device SET disabled = TRUE WHERE id = 'a'`)
	o.pass(30)
	o.want("fridge:b active")
	o.exec(`UPDATE device SET disabled = (id = 'b')`)
	o.pass(30)
	o.want("fridge:b cleared", "fridge:a active")
	if reason := o.alarms()[0].Reason; reason != reasonDeviceDisabled {
		t.Errorf("it has cleared because %q", reason)
	}
}
