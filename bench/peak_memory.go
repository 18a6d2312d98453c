package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"time"
)

// peakMemory returns the most bytes that a running process has had resident.
func peakMemory(pid int) (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, fmt.Errorf("read peak memory: %w", err)
	}
	peak, err := kibibytes(status, "VmHWM")
	return peak << 10, err
}

// runForPeakMemory runs a command, and returns its peakMemory as last seen before it ended.
// The Maxrss of its exit status would not do: on Linux that starts at the peak of its parent.
func runForPeakMemory(c *exec.Cmd) (int64, error) {
	var output bytes.Buffer
	c.Stdout, c.Stderr = &output, &output
	if err := c.Start(); err != nil {
		return 0, err
	}
	done := make(chan error, 1)
	go func() { done <- c.Wait() }()
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	var peak int64
	for {
		select {
		case <-ticker.C:
			if n, err := peakMemory(c.Process.Pid); err == nil { // otherwise it has just ended
				peak = n
			}
		case err := <-done:
			if err != nil {
				return 0, fmt.Errorf("%w: %s", err, &output)
			}
			return peak, nil
		}
	}
}
