package server

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// An endRecorder records how a test would end, instead of ending it.
type endRecorder struct {
	testing.TB
	end string
}

func (r *endRecorder) Fatalf(format string, args ...any) {
	r.end = "fails: " + fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func (r *endRecorder) Skipf(format string, args ...any) {
	r.end = "is skipped: " + fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestMissingReleaseFailsInCI(t *testing.T) {
	for ci, want := range map[string]string{"true": "fails", "": "is skipped"} {
		t.Setenv("CI", ci)
		r := &endRecorder{TB: t}
		done := make(chan struct{})
		go func() {
			defer close(done)
			Release(r, "0000000000")
		}()
		<-done
		if !strings.HasPrefix(r.end, want+": needs commit 0000000000") {
			t.Errorf("with CI=%s, the test %s", ci, r.end)
		}
	}
}
