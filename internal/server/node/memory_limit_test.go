package node

import (
	"testing"
	"testing/fstest"
)

func TestSystemMemory(t *testing.T) {
	for name, c := range map[string]struct {
		groups, file, limit string
		want                int64
	}{
		"no limit":       {"0::/a/b\n", "a/b/memory.max", "max\n", 4 << 20},
		"a container":    {"0::/\n", "memory.max", "1000\n", 1000},
		"a parent group": {"0::/a/b\n", "a/memory.max", "2000\n", 2000},
		"version 1":      {"5:cpu:/x\n4:memory:/a\n", "memory/a/memory.limit_in_bytes", "3000\n", 3000},
	} {
		got := systemMemory(fstest.MapFS{
			"proc/meminfo":            {Data: []byte("MemTotal:       4096 kB\nMemFree: 1 kB\n")},
			"proc/self/cgroup":        {Data: []byte(c.groups)},
			"sys/fs/cgroup/" + c.file: {Data: []byte(c.limit)},
		})
		if got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
