package replicalogin

import "time"

// SkipPause lets the next check open a registry.
func (c *Checker) SkipPause() { c.nextOpen = time.Time{} }
