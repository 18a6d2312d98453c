package bulk

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
)

func TestJobWithCondition(t *testing.T) {
	w, ctx := newWorld(t, 12), t.Context()
	if _, err := w.Begin(ctx, root, ours, NewJob{Action: Action{Do: Delete}, Where: `id =`}); errs.CodeOf(err) != errs.Invalid {
		t.Errorf("a broken condition gives %v", err)
	}
	for want, filter := range map[int64]Filter{11: {Type: "t"}, 9: {Prefix: "d00"}} {
		j, err := w.Begin(ctx, root, ours, NewJob{Action: Action{Do: Disable}, Filter: filter, Where: `id != "d003"`})
		must(t, err)
		must(t, w.work(ctx))
		if now := read(t, w, j); now.State != Done || now.Done != want {
			t.Errorf("got %+v, want %d devices", now, want)
		}
	}
	if n := w.disabled(t, ours); n != 11 {
		t.Errorf("%d devices are disabled", n)
	}
}
