package node

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/base/system"
	"github.com/keepmq/keepmq/internal/server/selfcheck"
)

// readHealth fills in the part of a moment that is about the server's health.
func (n *Node) readHealth(ctx context.Context, m *moment) {
	n.health.Probe()
	for _, p := range n.control.processes() {
		m.trouble = append(m.trouble, p.Trouble...)
	}
	if free, err := system.FreeBytes(n.folder.path); err == nil { // not every file system reports it
		least := int64(free)
		for _, node := range m.cluster.Nodes {
			if node.Error == "" {
				least = min(least, node.FreeBytes)
			}
		}
		m.freeBytes = []uint64{uint64(least)}
	}
	if times, err := n.services.Backups.LastBackups(ctx); err == nil { // a failure shows as trouble of the database
		m.lastBackup = []uint64{0}
		if len(times) > 0 {
			m.lastBackup[0] = uint64(max(slices.MinFunc(times, time.Time.Compare).Unix(), 0))
		}
	}
	sent, failed := n.services.Post.Mail.Attempts()
	m.mailResults = []uint64{sent, failed}
}

func historyOK(m moment) int64 {
	stopsHistory := func(r health.Report) bool { return r.Part == selfcheck.PartEvents || r.Part == partHistory }
	if slices.ContainsFunc(m.trouble, stopsHistory) {
		return 0
	}
	return 1
}

// countTrouble returns the numbers of parts with a warning, and of those that have failed.
func countTrouble(m moment) []uint64 {
	var warnings, failures uint64
	for _, r := range m.trouble {
		if r.State == health.Failed {
			failures++
		} else {
			warnings++
		}
	}
	return []uint64{warnings, failures}
}
