// Package terminal keeps a program's output from controlling the terminal that shows it.
//
// The command line prints names, payloads and error messages that others wrote. It wraps
// its standard output and standard error once, so no command can forget to.
package terminal

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"sync"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// A Writer escapes control codes on their way to a terminal, and passes output for a
// pipe or a file on unchanged. It is safe for concurrent use if its destination is.
type Writer struct {
	w          io.Writer
	isTerminal bool
	noCodes    bool // a legacy Windows console, which would print escape codes as text

	mu      sync.Mutex // guards pending, and keeps writes to a terminal in order
	pending []byte     // the end of the last write, which the next one may complete
}

// NewWriter returns a Writer for w. Call Flush after the last write.
func NewWriter(w io.Writer) *Writer {
	f, ok := w.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return &Writer{w: w}
	}
	return &Writer{w: w, isTerminal: true, noCodes: !enableCodes(f)}
}

// IsTerminal reports whether the destination is a terminal.
func (w *Writer) IsTerminal() bool { return w.isTerminal }

// Write writes p, escaped as by Escape if the destination is a terminal. A character may
// be split over several writes.
func (w *Writer) Write(p []byte) (int, error) {
	if !w.isTerminal {
		return w.w.Write(p)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	text := append(w.pending, p...)
	end := completeLength(text)
	w.pending = bytes.Clone(text[end:])
	if _, err := w.w.Write(Escape(text[:end])); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Flush writes what Write has held back.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.pending) == 0 {
		return nil
	}
	_, err := w.w.Write(Escape(w.pending))
	w.pending = nil
	return err
}

// ClearScreen empties a terminal and moves the cursor to the top. It writes nothing to a
// pipe or a file.
func (w *Writer) ClearScreen() error {
	if !w.isTerminal || w.noCodes {
		return nil
	}
	_, err := io.WriteString(w.w, "\x1b[H\x1b[2J")
	return err
}

// completeLength returns the length of text without a final carriage return or partial
// character, whose meaning depends on the bytes that follow.
func completeLength(text []byte) int {
	if bytes.HasSuffix(text, []byte("\r")) {
		return len(text) - 1
	}
	for i := max(0, len(text)-utf8.UTFMax+1); i < len(text); i++ {
		if !utf8.FullRune(text[i:]) {
			return i
		}
	}
	return len(text)
}

// Escape keeps free text, tabs and line endings. It writes other characters in the form
// \u001b, so that JSON keeps its meaning, and bytes that are not UTF-8 in the form \x9b.
func Escape(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		c, size := utf8.DecodeRune(text)
		switch {
		case c == utf8.RuneError && size == 1:
			out = fmt.Appendf(out, `\x%02x`, text[0])
		case safetext.IsText(c), c == '\n', c == '\t', bytes.HasPrefix(text, []byte("\r\n")):
			out = append(out, text[:size]...)
		default:
			for _, unit := range utf16.AppendRune(nil, c) {
				out = fmt.Appendf(out, `\u%04x`, unit)
			}
		}
		text = text[size:]
	}
	return out
}
