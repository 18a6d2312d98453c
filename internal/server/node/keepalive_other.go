//go:build !linux

package node

import "syscall"

// watch is nil: connections have nothing from their listener.
var watch func(_, _ string, c syscall.RawConn) error
