//go:build !linux

package doctor

import "github.com/keepmq/keepmq/internal/server/config"

// folder says that nobody looked: what disks, limits and clocks tell differs by system.
func folder(string) []Finding {
	return []Finding{warn("machine", "disk, limits and clock are checked only on Linux", "")}
}

func machine(config.Config) []Finding { return nil }
