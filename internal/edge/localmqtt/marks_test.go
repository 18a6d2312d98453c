package localmqtt

import "testing"

func TestMarksForgetTheOldest(t *testing.T) {
	var marks Marks
	for key := range uint64(MaxMarks) {
		marks.Set(Mark{Key: key})
	}
	marks.Set(Mark{Key: 0, Time: 1})
	marks.Set(Mark{Key: MaxMarks})
	_, hasChanged := marks.get(0)
	_, hasOldest := marks.get(1)
	if n := len(marks.All()); n > MaxMarks || !hasChanged || hasOldest {
		t.Errorf("%d marks; the changed one: %v; the oldest: %v", n, hasChanged, hasOldest)
	}
}
