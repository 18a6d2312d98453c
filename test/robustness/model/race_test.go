//go:build race

package model

import "runtime"

// Go's race detector crashes when timers of one bubble end on two threads at
// once (https://go.dev/issue/78156). Without the detector the tests use all cores.
func init() { runtime.GOMAXPROCS(1) }
