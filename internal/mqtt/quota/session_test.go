package quota_test

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

func TestParsePeriod(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"7d": 7 * 24 * time.Hour, "90s": 90 * time.Second, "1h30m": 90 * time.Minute, "3650d": 3650 * 24 * time.Hour,
		"": 0, "7": 0, "0d": 0, "0s": 0, "-1h": 0, "-1d": 0, "1,5d": 0, "1500ms": 0, "3651d": 0, "99999999999d": 0, "d": 0,
	} {
		if got, err := quota.ParsePeriod(text); got != want || (err == nil) != (want != 0) {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
}
