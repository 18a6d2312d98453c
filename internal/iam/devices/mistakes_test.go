package devices_test

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestMistakesAreAllNamed(t *testing.T) {
	err := records.DeviceType{ID: "no blanks", Class: "Toaster", Description: "a\x1bb"}.Check()
	iamtest.WantCode(t, err, errs.Invalid)
	for _, part := range []string{"device type", "class", "description"} {
		if !strings.Contains(errs.Message(err), part) {
			t.Errorf("%q does not name %s", errs.Message(err), part)
		}
	}
	for _, name := range []string{"", "a ", "a\nb", "a\u202eb", strings.Repeat("x", 257)} {
		if iam.CheckUserName(name) == nil {
			t.Errorf("user name %q is accepted", name)
		}
	}
	iamtest.Check(t, iam.CheckUserName("Ann.Lee_1@example-2"))
	for _, text := range []string{"a\nb", "\xff", strings.Repeat("ü", 101)} {
		if iam.CheckText("name", text, 100) == nil {
			t.Errorf("text %q is accepted", text)
		}
	}
	iamtest.Check(t, iam.CheckText("name", strings.Repeat("ü", 100), 100))
}
