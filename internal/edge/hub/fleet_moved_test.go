package hub

import (
	"testing"
	"time"
)

func TestMovedFleetStaysStoppedAndCanGoBack(t *testing.T) {
	t.Parallel()
	for _, state := range []string{Paused, Halted} {
		t.Run(state, func(t *testing.T) {
			w := newWorld(t, 1)
			change := EdgeFleetChange{Type: "pump", Text: pumps(2), Origin: &EdgeFleetOrigin{State: state, Reason: "it failed", PreviousText: pumps(1)}}
			w.apply("pumps", change)
			w.settle()
			w.after(time.Hour)
			if got := w.column(`SELECT state FROM edge_fleet`) + w.column(`SELECT device FROM edge_version`); got != state {
				t.Errorf("a fleet that was %s has the state and the changed devices %q", state, got)
			}
			_, err := w.ApplyFleet(t.Context(), w.admin, w.org, "pumps", change)
			w.refused(err, "only for a new fleet")
			w.control(EdgeFleetControl{Do: "back"})
			w.settle()
			w.gets(0, "holding: 1")
		})
	}
}
