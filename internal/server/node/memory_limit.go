package node

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/base/system"
)

// memoryLimit returns how many bytes the process may use: the least of the machine's memory, the
// limits of its control groups, its resource limits and GOMEMLIMIT.
var memoryLimit = sync.OnceValue(func() int64 {
	limit := min(debug.SetMemoryLimit(-1), systemMemory(os.DirFS("/")))
	for _, resource := range []system.Resource{system.DataBytes, system.AddressBytes} {
		allowed, err := system.Limit(resource)
		if err == nil && allowed < uint64(limit) {
			limit = int64(allowed)
		}
	}
	return limit
})

// systemMemory reads the limits that Linux shows in files. A missing file sets no limit.
func systemMemory(root fs.FS) int64 {
	limit := int64(math.MaxInt64)
	lower := func(file, format string, unit int64) {
		text, _ := fs.ReadFile(root, file)
		var n int64
		if _, err := fmt.Sscanf(string(text), format, &n); err == nil {
			limit = min(limit, n*unit)
		}
	}
	lower("proc/meminfo", "MemTotal: %d kB", 1<<10)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controller, group, _ := strings.Cut(rest, ":")
		file, known := map[string]string{"": "memory.max", "memory": "memory.limit_in_bytes"}[controller] // versions 2 and 1
		if !known {
			continue
		}
		// The groups above a process limit it too.
		folder := path.Join("sys/fs/cgroup", controller)
		for name := range strings.SplitSeq(group, "/") {
			folder = path.Join(folder, name)
			lower(path.Join(folder, file), "%d", 1)
		}
	}
	return limit
}
