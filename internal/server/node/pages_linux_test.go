package node

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// The system has large pages for where the heap grows, or not, as it was told last.
func TestLargePages(t *testing.T) {
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage"); err != nil {
		t.Skip("the system has none")
	}
	at := growsAt()
	for _, step := range []struct {
		yes        bool
		want, gone string // VmFlags, see proc_pid_smaps(5)
	}{{true, "hg", "nh"}, {false, "nh", "hg"}, {true, "hg", "nh"}} {
		preferLarge(at, growth, step.yes)
		if flags := flagsAt(t, at+growth/2); !slices.Contains(flags, step.want) || slices.Contains(flags, step.gone) {
			t.Errorf("large pages %v: flags are %v", step.yes, flags)
		}
	}
}

// flagsAt returns what the system notes about the memory at an address.
func flagsAt(t *testing.T, at uintptr) []string {
	t.Helper()
	all, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for line := range strings.Lines(string(all)) {
		var from, to uintptr
		if n, _ := fmt.Sscanf(line, "%x-%x ", &from, &to); n == 2 {
			found = from <= at && at < to
		}
		if flags, ok := strings.CutPrefix(line, "VmFlags:"); ok && found {
			return strings.Fields(flags)
		}
	}
	t.Fatalf("nothing is at %x", at)
	return nil
}
