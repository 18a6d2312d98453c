//go:build unix

package terminal

import "os"

// enableCodes reports whether a terminal understands ANSI escape codes. On Unix, all do.
func enableCodes(*os.File) bool { return true }
