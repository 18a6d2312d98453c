package regexcost

import (
	"errors"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestOf(t *testing.T) {
	for pattern, want := range map[string]Cost{
		`abc`:            {3, 3},
		`.{1000}`:        {2000, 2000},
		`(?:a{10}b){10}`: {230, 230},
		`[а-я]`:          {1, 1},
		`(?i)[а-я]`:      {45, 1},
	} {
		if got, err := Of(pattern, 10_000); got != want || err != nil {
			t.Errorf("%s: %v, %v; want %v", pattern, got, err, want)
		}
	}
	if _, err := Of("(", 10); err == nil || errors.Is(err, ErrTooLarge) {
		t.Errorf("a syntax error gives %v", err)
	}
	for _, part := range []string{`.{1000}`, `\pL`, `(?i)[B-\x{1e000}]`, `(?si)[B-𞤀]`, `(a)`} {
		if _, err := Of(strings.Repeat(part, 2000), 100_000); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%s 2000 times: %v", part, err)
		}
	}
}

func TestCostCoversMemory(t *testing.T) {
	for _, pattern := range []string{`.{1000}`, `^\pL{900}$`, `^[a-z]{1,400}$`, strings.Repeat(`(a?)`, 300)} {
		cost, err := Of(pattern, 1_000_000)
		require.OK(t, err)
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		re := regexp.MustCompile(pattern)
		re.MatchString(strings.Repeat("a", 2000))
		runtime.GC()
		runtime.ReadMemStats(&after)
		runtime.KeepAlive(re)
		if held := int(after.HeapAlloc) - int(before.HeapAlloc); held > cost.Compile*BytesPerPart {
			t.Errorf("%.20s costs %d parts, but holds %d bytes", pattern, cost.Compile, held)
		}
	}
}
