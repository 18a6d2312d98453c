//go:build !linux

package tcpack

import "errors"

func progress(socket) (acked, queued uint64, err error) { return 0, 0, errors.ErrUnsupported }

func disableLinger(socket) {}

func limitUnsent(socket, int) {}
