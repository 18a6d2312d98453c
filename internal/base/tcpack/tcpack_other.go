//go:build !linux

package tcpack

import (
	"errors"
	"syscall"
)

func progress(syscall.RawConn) (acked, queued uint64, err error) { return 0, 0, errors.ErrUnsupported }
