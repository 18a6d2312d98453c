package services

import "github.com/keepmq/keepmq/internal/operations/transfer"

func newExports(c Config) *transfer.Exporter {
	return &transfer.Exporter{DB: c.DB, Access: c.Registry.Access, History: c.History, Ring: c.Ring, Registry: c.Registry}
}
