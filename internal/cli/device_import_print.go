package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"github.com/keepmq/keepmq/internal/base/terminal"
	"github.com/keepmq/keepmq/internal/device/csvimport"
)

// An importPrinter prints the rows of a device import as they arrive, as one table or one JSON document. So a
// command that is killed has printed the tokens of all batches except the last.
type importPrinter struct {
	out     io.Writer
	json    bool
	widths  [4]int // of the table's columns but the last; they only grow
	started bool
	rows    int
}

func newImportPrinter(e *env, all []csvimport.Device) *importPrinter {
	p := &importPrinter{out: e.out, json: e.json}
	for _, d := range all {
		p.widths[0] = max(p.widths[0], len(d.Type))
		p.widths[1] = max(p.widths[1], len(d.ID))
	}
	return p
}

// print writes more rows, with one call of Write.
func (p *importPrinter) print(done []importedDevice) error {
	var text bytes.Buffer
	if !p.json {
		p.appendTable(&text, done)
	} else if err := p.appendJSON(&text, done); err != nil {
		return err
	}
	p.started = true
	_, err := p.out.Write(terminal.Escape(text.Bytes()))
	return err
}

func (p *importPrinter) appendTable(text *bytes.Buffer, done []importedDevice) {
	var rows [][5]string
	if !p.started {
		rows = append(rows, [5]string{"TYPE", "ID", "RESULT", "CLIENT ID", "NEW TOKEN"})
	}
	for _, d := range done {
		rows = append(rows, [5]string{d.Type, d.ID, d.Became, printable(d.ClientID), d.Token})
	}
	for _, row := range rows {
		for i := range p.widths {
			p.widths[i] = max(p.widths[i], len(row[i]))
		}
	}
	for _, row := range rows {
		for i, width := range p.widths {
			fmt.Fprintf(text, "%-*s  ", width, row[i])
		}
		fmt.Fprintln(text, row[len(p.widths)])
	}
}

func (p *importPrinter) appendJSON(text *bytes.Buffer, done []importedDevice) error {
	const indent = "    "
	if !p.started {
		text.WriteString("{\n  \"items\": [")
	}
	for _, d := range done {
		item, err := json.MarshalIndent(d, indent, "  ")
		if err != nil {
			return err
		}
		if p.rows > 0 {
			text.WriteByte(',')
		}
		text.WriteString("\n" + indent)
		text.Write(item)
		p.rows++
	}
	return nil
}

// close completes the output.
func (p *importPrinter) close() error {
	if !p.started {
		if err := p.print(nil); err != nil {
			return err
		}
	}
	if !p.json {
		return nil
	}
	end := "]\n}\n"
	if p.rows > 0 {
		end = "\n  " + end
	}
	_, err := io.WriteString(p.out, end)
	return err
}
