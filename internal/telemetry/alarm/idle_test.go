package alarm

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestNoCheckpointWhileNothingWaits(t *testing.T) {
	for name, rule := range map[string]Rule{
		"a delay": {Above: new(8.0), For: 30 * time.Second},
		"silence": {Silent: 30 * time.Second},
	} {
		w := newWorld(t, records.ProfilePlain)
		w.create(rule)
		w.send("pump", 20)
		w.pass(40)
		w.want("pump active")
		saved := w.board(w.org).saved
		w.pass(120)
		if !w.board(w.org).saved.Equal(saved) {
			t.Errorf("%s: a checkpoint was written without need", name)
		}
		w.send("fan", 20)
		w.pass(20)
		w.restart(1)
		w.pass(15)
		w.want("pump active", "fan active")
	}
}
