package duration

import (
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "90s": 90 * time.Second, "1h30m": 90 * time.Minute, "-5m": -5 * time.Minute, "30d": 30 * day, "1.5d": 36 * time.Hour,
		"10 min": 10 * time.Minute, " 10\u00a0Minutes ": 10 * time.Minute, "1d12h": 36 * time.Hour, "1 day 12 hours": 36 * time.Hour,
		"2w": 14 * day, "1y": 365 * day, "0.1 h": 6 * time.Minute,
	} {
		if got, err := Parse(text); err != nil || got != want {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", " ", "30", "d", "1M", "1 month", "1,5h", "1.000 days", "1 5m", "1d2", "-1d", "293y", "200y 200y"} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%q is read as %v", text, got)
		}
	}
}

// Parse agrees with Go wherever Go has an answer, and reads what a Flag writes.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{"1h30m", "30d", "10 min", "292y 9w"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Parse(text)
		want, goErr := time.ParseDuration(text)
		if goErr == nil && (err != nil || got != want) {
			t.Fatalf("got %v, %v; Go reads %v", got, err, want)
		}
		written := (*Flag)(&got).String()
		if again, err := Parse(written); err != nil || again != got {
			t.Fatalf("%v is written as %q, and read as %v, %v", got, written, again, err)
		}
	})
}
