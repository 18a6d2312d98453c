package deviceapi

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
)

func FuzzResults(f *testing.F) {
	f.Add("\ufeff" + `{"version":"1","status":"Failure","reason":"no"}`)
	f.Add(`{"status":{"execution":"closed","result":{"finished":"failure"},"details":["no"]}}`)
	f.Add(`{"confirmation":"denied","code":200,"details":["busy"]}`)
	f.Fuzz(func(t *testing.T, body string) {
		if x, err := parseReport(strings.NewReader(body)); err == nil && x.Version == "" || err != nil && errs.CodeOf(err) != errs.Invalid {
			t.Errorf("report: %+v, %v", x, err)
		}
		if _, err := parseFeedback(strings.NewReader(body)); err != nil && errs.CodeOf(err) != errs.Invalid {
			t.Errorf("feedback: %v", err)
		}
		if agrees, _, err := parseConfirmation(strings.NewReader(body)); err != nil && (agrees || errs.CodeOf(err) != errs.Invalid) {
			t.Errorf("confirmation: %v, %v", agrees, err)
		}
	})
}
