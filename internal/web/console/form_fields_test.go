package console

import (
	"testing"
	"time"
)

func TestTypedValues(t *testing.T) {
	numbers := map[string]float64{"-15,5": -15.5, "−15.5": -15.5, " 1 200,5 ": 1200.5, "1,200.5": 1200.5, "1.200,5": 1200.5, "0,125": 0.125, "1e+06": 1e6}
	for text, want := range numbers {
		if got, err := typedNumber("above", text); got != want || err != nil {
			t.Errorf("%q is %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "1,500", "8 °C", "NaN", "Inf", "1e999", "0x10", "1 2", "1,2,3"} {
		if got, err := typedNumber("above", text); err == nil {
			t.Errorf("%q is taken as %v", text, got)
		}
	}
	for text, want := range map[string]int{"1,500": 1500, "1.500": 1500, "10 000": 10000, "1.5": 0, "9007199254740993": 0} {
		if got, err := typedInt("count", text); got != want || (err == nil) != (want != 0) {
			t.Errorf("%q is %v, %v", text, got, err)
		}
	}
	for text, want := range map[string]time.Duration{"10 min": 10 * time.Minute, "1,5 h": 90 * time.Minute, "2 days": 48 * time.Hour, "10": 0} {
		if got, err := typedDuration("delay", text); got != want || (err == nil) != (want != 0) {
			t.Errorf("%q is %v, %v", text, got, err)
		}
	}
}

// A number that a form shows is read back as the same.
func FuzzTypedNumber(f *testing.F) {
	f.Add("1.200,5")
	f.Add("1.125")
	f.Fuzz(func(t *testing.T, text string) {
		n, err := typedNumber("n", text)
		if err != nil {
			return
		}
		if again, err := typedNumber("n", formNumber(&n)); again != n || err != nil {
			t.Errorf("%q is %v, and then %v, %v", text, n, again, err)
		}
	})
}
