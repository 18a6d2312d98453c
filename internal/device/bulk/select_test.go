package bulk

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
)

func TestJobWithCondition(t *testing.T) {
	w, ctx := newWorld(t, 12), t.Context()
	for _, n := range []NewJob{
		{Filter: Filter{Where: `id =`}},
		{Filter: Filter{Where: " "}},
		{Filter: Filter{Where: `id = "d001"`}, Devices: names("d002")},
	} {
		n.Action.Do = Delete
		if _, err := w.Begin(ctx, root, ours, n); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%+v gives %v", n, err)
		}
	}
	j, err := w.Begin(ctx, root, ours, NewJob{Action: Action{Do: Disable}, Filter: Filter{Type: "t", Where: `id != "d003"`}})
	must(t, err)
	must(t, w.work(ctx))
	if now := read(t, w, j); now.State != Done || now.Done != 11 || w.disabled(t, ours) != 11 || j.Note()+now.Note() != "" {
		t.Errorf("got %+v, want 11 devices", now)
	}
}

func TestJobWithoutDevicesSaysSo(t *testing.T) {
	w, ctx := newWorld(t, 1), t.Context()
	for _, filter := range []Filter{{Where: `id = "x"`}, {Prefix: "x"}, {State: Connected}} {
		j, err := w.Begin(ctx, root, ours, NewJob{Action: Action{Do: Delete}, Filter: filter})
		must(t, err)
		must(t, w.work(ctx))
		if j.Note() == "" || read(t, w, j).Note() == "" {
			t.Errorf("%+v finds nothing, in silence", filter)
		}
	}
}
