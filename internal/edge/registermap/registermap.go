// Package registermap turns a Modbus register map, as vendors publish it and spreadsheets
// save it, into the configuration of an edge device.
//
// It refuses a file that can be read in ways that give different values, and says which
// option decides. A row that cannot be read becomes a comment with the reason.
package registermap

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// Limits of a file.
const (
	MaxSize = 1 << 20
	maxRows = 5000
)

// Options supply the settings that a register map does not state. The type is also a schema of the REST API.
type Options struct {
	Address   string `json:"address" maxLength:"300" doc:"Of the source, as in modbus://192.168.1.10 or /dev/ttyUSB0."`
	Name      string `json:"name,omitempty" maxLength:"36" doc:"Of the source. Default: meter."`
	Unit      string `json:"unit,omitempty" maxLength:"5" doc:"The unit or slave ID. Default: 1."`
	Numbering string `json:"numbering,omitempty" maxLength:"10" doc:"What the file calls the first holding register: 0, 1 or 40001. Needed unless the file shows it."`
	Table     string `json:"table,omitempty" maxLength:"20" doc:"For rows that name none: holding (default), input, coil or discrete."`
	Order     string `json:"order,omitempty" maxLength:"10" doc:"The byte order: ABCD (default), CDAB, BADC or DCBA."`
	Scale     string `json:"scale,omitempty" maxLength:"10" doc:"What to do with the file's factors: multiply, divide, or power if they are powers of ten. Default: divide by a gain or a divisor, and multiply by others."`
}

// A Result is an imported register map.
type Result struct {
	Text    string   `json:"text" doc:"The configuration, in YAML."`
	Points  int      `json:"points"`
	LeftOut int      `json:"left_out" doc:"Rows that are only comments, each with its reason."`
	Notes   []string `json:"notes,omitempty" doc:"What was assumed. The text has them too."`
}

// Summary says how many rows were imported.
func (r Result) Summary() string {
	if r.LeftOut == 0 {
		return fmt.Sprintf("Points: %d.", r.Points)
	}
	return fmt.Sprintf("Points: %d. Rows left out: %d; a comment gives the reason for each.", r.Points, r.LeftOut)
}

// Import reads a CSV file.
func Import(file []byte, o Options) (Result, error) {
	if len(file) > MaxSize {
		return Result{}, errs.E(errs.Invalid, "the file is larger than %d MiB; keep only the rows that you need", MaxSize>>20)
	}
	head, err := o.source()
	if err != nil {
		return Result{}, err
	}
	text, err := textfile.Sheet(file)
	if err != nil {
		return Result{}, errs.E(errs.Invalid, "%v", err)
	}
	s, err := readSheet(text)
	if err != nil {
		return Result{}, err
	}
	c, err := newConverter(s, o)
	if err != nil {
		return Result{}, err
	}
	return c.write(head)
}

// source checks the options, and returns the start of the configuration.
func (o Options) source() (string, error) {
	address := plan.Source{Address: o.Address}
	if address.Check() != nil || !address.Modbus() {
		return "", errs.E(errs.Invalid, "address must be modbus://HOST:502, modbus-rtu://HOST:PORT or a serial port such as /dev/ttyUSB0")
	}
	head := fmt.Sprintf("sources:\n  - name: %q\n    address: %q\n", cmp.Or(o.Name, "meter"), o.Address)
	head += fmt.Sprintf("    unit: %s\n", plain(cmp.Or(o.Unit, "1")))
	if o.Order != "" {
		head += fmt.Sprintf("    order: %s\n", plain(o.Order))
	}
	head += "    points:\n"
	_, err := plan.Parse(head + "      - {name: p, holding: 0}\n")
	return head, err
}

// write returns the configuration with a line for each row.
func (c *converter) write(head string) (Result, error) {
	var r Result
	var lines strings.Builder
	firstReason := ""
	for _, row := range c.sheet.rows {
		keys, err := c.point(row)
		if err == nil {
			err = checkPoint(head, keys)
		}
		switch {
		case keys == "" && err == nil:
		case err != nil:
			reason := fmt.Sprintf("line %d, %s: %v", row.line, safetext.Ellipsis(row.label(), 40), err)
			firstReason = cmp.Or(firstReason, reason)
			fmt.Fprintf(&lines, "      # Left out: %s\n", comment(reason))
			r.LeftOut++
		default:
			fmt.Fprintf(&lines, "      - {%s}%s\n", keys, row.remark())
			r.Points++
		}
	}
	if r.Points == 0 {
		return r, errs.E(errs.Invalid, "no row can be imported: %s", comment(cmp.Or(firstReason, "there are none below the header")))
	}
	r.Notes = c.notes
	for _, note := range r.Notes {
		r.Text += "# " + note + "\n"
	}
	r.Text += head + lines.String()
	if r.Points > plan.MaxPoints || len(r.Text) > plan.MaxSize {
		return r, errs.E(errs.Invalid, "the file has %d points in %d KiB, and a configuration may have %d in %d KiB; keep only the rows that you need",
			r.Points, len(r.Text)>>10, plan.MaxPoints, plan.MaxSize>>10)
	}
	_, err := plan.Parse(r.Text)
	return r, err
}

// checkPoint returns the error that the agent would report for one point.
func checkPoint(head, keys string) error {
	if keys == "" {
		return nil
	}
	_, err := plan.Parse(head + "      - {" + keys + "}\n")
	if err == nil {
		return nil
	}
	message := errs.Message(err)
	if parts := strings.SplitN(message, ": ", 3); len(parts) == 3 {
		message = parts[2] // without the names of the source and the point
	}
	return errors.New(message)
}

// comment makes text safe behind a #.
func comment(text string) string { return safetext.Mask(safetext.Bytes(safetext.JoinLines(text), 300)) }

// plain returns text as a YAML scalar, in quotes unless it is one word.
func plain(text string) string {
	if simpleWord.MatchString(text) && !strings.EqualFold(text, "null") {
		return text
	}
	return fmt.Sprintf("%q", safetext.Mask(text))
}
