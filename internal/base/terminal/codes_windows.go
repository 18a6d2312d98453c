package terminal

import (
	"os"

	"golang.org/x/sys/windows"
)

// enableCodes asks a console to interpret ANSI escape codes, and reports whether it will.
func enableCodes(f *os.File) bool {
	console := windows.Handle(f.Fd())
	var mode uint32
	if err := windows.GetConsoleMode(console, &mode); err != nil {
		return false
	}
	mode |= windows.ENABLE_PROCESSED_OUTPUT | windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING
	return windows.SetConsoleMode(console, mode) == nil
}
