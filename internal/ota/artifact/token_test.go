package artifact

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
)

func TestDownloadTokenNeedsNames(t *testing.T) {
	w := newWorld(t)
	for names, want := range map[string]bool{"": false, " , ": false, "*": true, "firmware": true} {
		_, _, err := w.CreateToken(t.Context(), w.admin, w.org, TokenTerms{Names: names})
		if (err == nil) != want || err != nil && errs.CodeOf(err) != errs.Invalid {
			t.Errorf("names %q: %v", names, err)
		}
	}
}
