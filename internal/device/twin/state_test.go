package twin

import (
	"bytes"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestState(t *testing.T) {
	w := start(t)
	x := w.configure(ours, OnChange, map[string]string{"temperature": "$event.t + $instance.metadata.add", "count": "$state.count + 1"})
	if _, err := w.State(t.Context(), root, ours, "t", "d", x.logical); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("before it was activated: %v", err)
	}
	w.activate(ours)
	if got := w.values(ours, "d", x.logical); got != `{"count":0,"last":[],"temperature":0}` {
		t.Errorf("before any event: %s", got)
	}
	w.send(ours, "d", "e", `{"t":20}`, 1)
	w.becomes(ours, "d", "thermo", `{"count":1,"last":[],"temperature":22}`)
	w.send(ours, "d", "e", `{"t":21}`, 0)
	w.becomes(ours, "d", x.logical, `{"count":2,"last":[],"temperature":23}`)
	w.send(ours, "d", "other", `{"t":99}`, 1)
	w.send(theirs, "d", "e", `{"t":99}`, 1)
	w.send(ours, "nobody", "e", `{"t":99}`, 1)
	w.send(ours, "e", "e", `{"t":1}`, 1)
	w.becomes(ours, "e", x.logical, `{"count":1,"last":[],"temperature":3}`)
	if got := w.values(ours, "d", x.logical); got != `{"count":2,"last":[],"temperature":23}` {
		t.Errorf("after events of others: %s", got)
	}
	if _, err := w.State(t.Context(), root, theirs, "t", "d", x.logical); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("in another organisation: %v", err)
	}
	var sealed []byte
	must(t, w.db.View(store.ForAll(t.Context()), func(tx *store.Tx) error {
		return tx.QueryRowContext(t.Context(), `SELECT state FROM twin_state WHERE device = 'd'`).Scan(&sealed)
	}))
	if len(sealed) == 0 || bytes.Contains(sealed, []byte("temperature")) {
		t.Errorf("the state is stored as %q", sealed)
	}
	s, err := w.Reset(t.Context(), root, ours, "t", "d", "thermo")
	must(t, err)
	if got := w.values(ours, "d", x.logical); s.Values["count"] != 0.0 || got != `{"count":0,"last":[],"temperature":0}` {
		t.Errorf("after it was reset: %s", got)
	}
	must(t, w.Deactivate(t.Context(), root, ours, Target{Type: "t"}))
	if _, err := w.State(t.Context(), root, ours, "t", "d", x.logical); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("after it was deactivated: %v", err)
	}
}

// An event that was acknowledged counts once, whatever fails or stops in between.
func TestEventsCountOnce(t *testing.T) {
	w := start(t)
	x := w.configure(ours, Never, map[string]string{"count": "$state.count + 1", "last": "$append($state.last, $event.n)"})
	w.activate(ours)
	w.fail(errDisk)
	for range 10 {
		w.send(ours, "d", "e", `{"n":1}`, 1)
	}
	w.settle()
	if got := w.values(ours, "d", x.logical); !strings.HasPrefix(got, `{"count":0`) {
		t.Errorf("what could not be kept counts: %s", got)
	}
	w.close() // with all that waits
	w.fail(nil)
	w.open()
	w.becomes(ours, "d", x.logical, `{"count":10,"last":[1,1,1,1,1,1,1,1,1,1],"temperature":0}`)
	for n := range 3 {
		w.close()
		w.open()
		w.send(ours, "d", "e", `{"n":2}`, 1)
		w.becomes(ours, "d", x.logical, `{"count":`+[]string{"11", "12", "13"}[n]+`,"last":[1,1,1,1,1,1,1,1,1,1`+strings.Repeat(",2", n+1)+`],"temperature":0}`)
	}
}
