package people

import (
	"fmt"
	"testing"
	"time"
)

// Whoever has used up their attempts waits no longer because the clock was an hour ahead
// and was set right.
func TestThrottleWhenTheClockIsSetBack(t *testing.T) {
	th, now, k := newThrottle(), time.Unix(10_000, 0), try{"k", time.Minute, 3}
	for range 3 {
		th.take(now.Add(time.Hour), k)
	}
	if d := th.take(now, k); d == 0 {
		t.Error("to set the clock back gives attempts")
	}
	if d := th.take(now.Add(61*time.Second), k); d != 0 {
		t.Errorf("a minute later there are %v to wait", d)
	}
}

func TestThrottle(t *testing.T) {
	th := newThrottle()
	now := time.Unix(1000, 0)
	k, other := try{"k", time.Minute, 3}, try{"other", time.Minute, 9}
	for range 3 {
		if d := th.take(now, k, other); d != 0 {
			t.Fatal(d)
		}
	}
	if d := th.take(now, k, other); d < 59*time.Second || d > time.Minute {
		t.Error(d)
	}
	if d := th.take(now.Add(30*time.Second), k); d < 29*time.Second || d > 31*time.Second {
		t.Error(d)
	}
	for range 6 { // nothing was taken of it where there was a wait for k
		if d := th.take(now, other); d != 0 {
			t.Error(d)
		}
	}
	if d := th.take(now.Add(61*time.Second), k); d != 0 {
		t.Error(d)
	}
	th.back(now.Add(61*time.Second), k)
	if d := th.take(now.Add(61*time.Second), k); d != 0 {
		t.Error("not given back", d)
	}
	for i := range 100_000 { // nobody is pushed out
		th.take(now, try{fmt.Sprint(i), time.Minute, 3})
	}
	if d := th.take(now.Add(62*time.Second), k); d == 0 {
		t.Error("forgotten")
	}
}

func TestBudget(t *testing.T) {
	var b budget
	now := time.Date(2026, 1, 2, 3, 4, 0, 0, time.UTC)
	for i := range BudgetSize {
		if ok, _ := b.take(now); !ok {
			t.Fatalf("refusal %d is not recorded", i)
		}
	}
	for range 5 {
		if ok, _ := b.take(now); ok {
			t.Fatal("over the budget")
		}
	}
	if ok, missed := b.take(now.Add(time.Minute)); !ok || missed != 5 {
		t.Fatal(ok, missed)
	}
}
