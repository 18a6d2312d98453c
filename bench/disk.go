package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// diskUse holds the I/O counters of a block device since the machine started.
type diskUse struct {
	written int64 // bytes
	flushes int64 // of its cache: about one for each sync
}

// readDiskUse writes out the dirty pages of the file system of dir, and returns the counters of its device.
// They cover all processes. /proc/PID/io would not do: it counts a whole folio for each dirty block.
func readDiskUse(dir string) (diskUse, error) {
	f, err := os.Open(dir)
	if err != nil {
		return diskUse{}, err
	}
	defer f.Close()
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return diskUse{}, fmt.Errorf("sync %s: %w", dir, err)
	}
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return diskUse{}, fmt.Errorf("stat %s: %w", dir, err)
	}
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(stat.Dev), unix.Minor(stat.Dev)))
	if err != nil {
		return diskUse{}, fmt.Errorf("%s is on no block device; set TMPDIR to a folder on ext4 or XFS: %w", dir, err)
	}
	return parseDiskUse(string(text))
}

// parseDiskUse reads the stat file of a block device, whose sectors always have 512 bytes.
func parseDiskUse(text string) (diskUse, error) {
	const sectorsWritten, flushRequests = 6, 15
	fields := strings.Fields(text)
	if len(fields) <= flushRequests {
		return diskUse{}, fmt.Errorf("the disk has %d counters, want 17 as since Linux 5.5", len(fields))
	}
	sectors, err := strconv.ParseInt(fields[sectorsWritten], 10, 64)
	if err != nil {
		return diskUse{}, err
	}
	flushes, err := strconv.ParseInt(fields[flushRequests], 10, 64)
	return diskUse{written: sectors * 512, flushes: flushes}, err
}
