package terminal

import (
	"fmt"
	"io"
	"strings"
	"time"
)

const (
	barWidth    = 30
	wrapOff     = "\x1b[?7l"
	wrapOn      = "\x1b[?7h"
	barInterval = 100 * time.Millisecond
	eraseLine   = "\r\x1b[K"
)

// A Progress is a bar in the last line of a terminal. It writes nothing to a pipe or a file.
type Progress struct {
	w       *Writer
	label   string
	started time.Time
	drawn   time.Time
}

// Progress returns a bar that is not drawn yet. Call Clear before writing anything else.
func (w *Writer) Progress(label string) *Progress {
	return &Progress{w: w, label: string(Escape([]byte(label))), started: time.Now()}
}

// Set draws the bar for a share from 0 to 1, unless it has just been drawn.
func (p *Progress) Set(done float64) {
	if !p.w.isTerminal || p.w.noCodes || time.Since(p.drawn) < barInterval {
		return
	}
	p.drawn = time.Now()
	done = min(max(done, 0), 1)
	filled := int(done * barWidth)
	line := fmt.Sprintf("%s [%s%s] %3.0f%%", p.label, strings.Repeat("#", filled), strings.Repeat(" ", barWidth-filled), done*100)
	if elapsed := time.Since(p.started); elapsed > time.Second && done > 0.01 {
		left := time.Duration(float64(elapsed) * (1 - done) / done)
		line += fmt.Sprintf(", %s left", left.Round(time.Second))
	}
	p.write(eraseLine + wrapOff + line + wrapOn) // a wrapped line could not be erased
}

// Clear removes the bar.
func (p *Progress) Clear() {
	if !p.drawn.IsZero() {
		p.write(eraseLine)
		p.drawn = time.Time{}
	}
}

func (p *Progress) write(text string) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	_, _ = io.WriteString(p.w.w, text) // the work goes on without its bar
}
