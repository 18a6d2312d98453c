package api_test

import (
	"strings"
	"testing"
)

// People read the same as programs do, without a script and without signing in.
func TestReference(t *testing.T) {
	f := start(t)
	a := f.ask(t, anonymous, "GET", "/api/v1/", nil).is(t, 200)
	page := string(a.body)
	if !strings.HasPrefix(a.header.Get("Content-Type"), "text/html") || strings.Contains(page, "<script") || strings.Contains(page, " style=") {
		t.Errorf("%v: %.200s", a.header, page)
	}
	_, all := f.document(t)
	for _, op := range all {
		if !strings.Contains(page, `id="`+op.OperationID+`"`) {
			t.Errorf("%s is not on the page", op.OperationID)
		}
	}
	for _, words := range []string{"Shown this once", "required", "query, integer", "Device | Gateway"} {
		if !strings.Contains(page, words) {
			t.Errorf("the page does not say %q", words)
		}
	}
}
