package bulk

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestFilterCheck(t *testing.T) {
	for _, f := range []Filter{{}, {Type: "t", Prefix: "a.", State: Away}, {Group: "g"}, {Gateway: "g:g"}} {
		if err := f.check(); err != nil {
			t.Errorf("%+v: %v", f, err)
		}
	}
	for _, f := range []Filter{{Type: "/"}, {Prefix: "a b"}, {State: "gone"}, {Group: "g", Gateway: "g:g"}} {
		if err := f.check(); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%+v: %v", f, err)
		}
	}
}

func TestPosition(t *testing.T) {
	names := []records.DeviceName{{Type: "a", ID: "1"}, {Type: "a", ID: "2"}, {Type: "b", ID: "1"}}
	if some, next := cut(names, 3); len(some) != 3 || next != "" {
		t.Errorf("all: %v, %q", some, next)
	}
	some, next := cut(names, 2)
	after, err := position(next)
	if err != nil || len(some) != 2 || after != names[1] {
		t.Errorf("two: %v, then behind %v, %v", some, after, err)
	}
	for _, wrong := range []string{"a", "a:", ":1", "a:b/c", "a:%"} {
		if _, err := position(wrong); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%q: %v", wrong, err)
		}
	}
}
