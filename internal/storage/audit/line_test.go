package audit

import (
	"os"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// Earlier releases escaped cells differently. This export of one has formulas in a lock's reason.
func TestCSVOfAnEarlierReleaseVerifies(t *testing.T) {
	const key = "keepmq-audit/OPZW5Q2B2XGZTZFBNSU4TF5Z32+1659dbe8+AUKDSBV7DhG5y6RGr9nyMBWRR3gog9TjwDq1B1HIELSh"
	file, err := os.ReadFile("testdata/earlier-release.csv")
	require.OK(t, err)
	if v, err := VerifyExport(strings.NewReader(string(file)), key); err != nil || v.Records != 2 {
		t.Errorf("%+v, %v", v, err)
	}
	edited := strings.Replace(string(file), "ok;'=1+1", "ok;'=1+2", 1)
	if _, err := VerifyExport(strings.NewReader(edited), key); err == nil {
		t.Error("an edited cell verifies")
	}
}
