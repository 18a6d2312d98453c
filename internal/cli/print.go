package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/terminal"
)

// printJSON prints an answer of the server as it is, indented. What would move
// the cursor or worse is escaped: JSON leaves some of it as it is.
func (e *env) printJSON(raw []byte) error {
	if page, listField := e.pager.pageOfMany(raw); page != nil {
		return e.printJSONPage(page, listField)
	}
	var b bytes.Buffer
	if err := json.Indent(&b, bytes.TrimSpace(raw), "", "  "); err != nil {
		return fmt.Errorf("the server's answer is not JSON: %w", err)
	}
	b.WriteByte('\n')
	_, err := e.out.Write(terminal.Escape(b.Bytes()))
	return err
}

// printValue prints as JSON a result that the command has put together itself.
func (e *env) printValue(v any) error {
	raw, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return e.printJSON(raw)
}

// result prints v with --json, and otherwise calls forPeople.
func (e *env) result(v any, forPeople func() error) error {
	if e.json {
		return e.printValue(v)
	}
	return forPeople()
}

// table prints rows under a head, in columns.
func (e *env) table(head []string, rows [][]string) error {
	var text bytes.Buffer
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, strings.Join(head, "\t"))
	for _, r := range rows {
		for i := range r {
			r[i] = printable(r[i])
		}
		fmt.Fprintln(w, strings.Join(r, "\t"))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	lines := text.Bytes()
	if e.pager != nil && e.pager.printed { // the head only sets the widths
		_, lines, _ = bytes.Cut(lines, []byte("\n"))
	}
	_, err := e.out.Write(lines)
	return err
}

// facts prints names and values, one pair per line.
func (e *env) facts(pairs ...string) error {
	if e.pager != nil && e.pager.later {
		return nil
	}
	w := tabwriter.NewWriter(e.out, 0, 0, 2, ' ', 0)
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			fmt.Fprintf(w, "%s:\t%s\n", pairs[i], printable(pairs[i+1]))
		}
	}
	return w.Flush()
}

// done confirms a change to a person; a program reads the exit code.
func (e *env) done(format string, a ...any) error {
	if e.json {
		return nil
	}
	_, err := fmt.Fprintln(e.out, printable(fmt.Sprintf(format, a...)))
	return err
}

// note tells a person something that is no part of the result.
func (e *env) note(format string, a ...any) {
	fmt.Fprintln(e.errw, printable(fmt.Sprintf(format, a...)))
}

// noteOnce is note for what several requests of one command may say.
func (e *env) noteOnce(format string, a ...any) {
	text := fmt.Sprintf(format, a...)
	if !e.warned[text] {
		e.warned[text] = true
		e.note("%s", text)
	}
}

// printable replaces what would move the cursor or worse: names and messages
// come from others.
func printable(s string) string { return safetext.Mask(s) }

func day(t time.Time) string { return t.Local().Format("2006-01-02 15:04") }

func state(disabled bool) string {
	if disabled {
		return "disabled"
	}
	return "enabled"
}
