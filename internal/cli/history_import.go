package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/telemetry/readingfile"
)

// importFlags are the flags of history import.
type importFlags struct {
	readingfile.Options
	zone    string
	renames []string
	dryRun  bool
	replace bool
	skip    bool
}

func historyImport(e *env) *cobra.Command {
	var x importFlags
	c := newCommand("import FILE", "Add past readings from a CSV, xlsx or Parquet file", args(1, 1))
	c.Long = "The file needs a column time (or date, or both), a column device (or --device), and then either the\n" +
		"columns channel and value, or one column for each channel. Exports of KeepMQ, Home Assistant, InfluxDB 2,\n" +
		"Grafana and ThingsBoard are read as they are. The whole file is checked before anything is sent.\n" +
		"With - as FILE, it reads standard input."
	c.Example = "  keepmq history import logger.csv --device fridge-1 --zone Europe/Berlin\n" +
		"  keepmq history import thingsboard.xlsx --zone UTC --rename 'Fridge A=fridge-1' --dry-run"
	f := c.Flags()
	f.StringVar(&x.Device, "device", "", "the device of rows that name none, and of another product's entities")
	f.StringVar(&x.Dates, "dates", "", "dmy, mdy or ymd, if the dates can be read in several ways")
	f.StringVar(&x.Decimal, "decimal", "", "point or comma, if the numbers can be read both ways")
	f.StringVar(&x.zone, "zone", "", "the time zone, such as Europe/Berlin or +01:00, if the file has local times and names none")
	f.StringVar(&x.RepeatedHour, "repeated-hour", "", "first or second, for a time that occurs twice if the order of the rows does not tell")
	f.StringVar(&x.Values, "values", "", "sent or recorded, for channels with a scale, an offset or missing values: sent applies those")
	f.StringArrayVar(&x.Texts, "text", nil, "a channel whose values stay as they are written, such as 0042 or 1.10; may be repeated")
	f.StringArrayVar(&x.Numbers, "number", nil, "a channel whose values are numbers, though they look like names; may be repeated")
	f.StringVar(&x.TimeColumn, "time-column", "", "the title of the column with the time, if it is not a usual one")
	f.StringVar(&x.DeviceColumn, "device-column", "", "the title of the column that tells devices apart, if it is not a usual one")
	f.StringVar(&x.Sheet, "sheet", "", "the only sheet of a workbook to import")
	f.StringArrayVar(&x.renames, "rename", nil, "OLD=NEW, for a device, column or channel (repeatable)")
	f.StringArrayVar(&x.Units, "unit", nil, "convert numbers with a related unit to this one, such as kW (repeatable)")
	f.BoolVar(&x.replace, "replace", false, "correct the times that already have another value; otherwise those are left as they are")
	f.BoolVar(&x.skip, "skip", false, "succeed although values are left out, such as those whose times have another value")
	f.BoolVar(&x.dryRun, "dry-run", false, "check the file, list its channels and count the times with another value; import nothing")
	return withRun(c, func(ctx context.Context, a []string) error {
		if err := x.complete(c); err != nil {
			return err
		}
		if a[0] == "-" && e.tokenStdin {
			return usage(c, "standard input cannot hold both the file and the token; set KEEPMQ_TOKEN")
		}
		return e.importFile(ctx, a[0], x)
	})
}

// complete fills in the options that the flags give in another form.
func (x *importFlags) complete(c *cobra.Command) error {
	if x.zone != "" {
		zone, err := readingfile.ParseZone(x.zone)
		if err != nil {
			return usage(c, "--zone: %q is not a time zone such as UTC, Europe/Berlin or +01:00", x.zone)
		}
		x.Zone = zone
	}
	x.Now = time.Now()
	x.Dates, x.Decimal, x.RepeatedHour = strings.ToLower(x.Dates), strings.ToLower(x.Decimal), strings.ToLower(x.RepeatedHour)
	x.Values = strings.ToLower(x.Values)
	x.Rename = map[string]string{}
	for _, pair := range x.renames {
		i := strings.LastIndex(pair, "=") // the name of a Prometheus series has some too
		if i <= 0 || i == len(pair)-1 {
			return usage(c, "--rename takes OLD=NEW, not %q", pair)
		}
		x.Rename[pair[:i]] = pair[i+1:]
	}
	return x.Validate()
}

func (e *env) importFile(ctx context.Context, name string, x importFlags) error {
	content, closeFile, err := e.openRereadable(ctx, name)
	if err != nil {
		return err
	}
	defer closeFile()
	file, err := e.checkReadings(ctx, content, x.Options, name != "-")
	if err != nil {
		return err
	}
	r, err := e.inOrg(ctx)
	if err != nil {
		return err
	}
	stated, err := checkCapacity(ctx, r, file)
	if err != nil {
		return err
	}
	if err := e.applyStated(ctx, file, stated, name != "-"); err != nil {
		return err
	}
	file.Replaces = x.replace
	if x.dryRun {
		return e.previewReadings(ctx, r, file, x.replace)
	}
	return e.sendReadings(ctx, r, name, file, x)
}

// openRereadable opens a file, or standard input for "-", so that it can be read several times.
// A file that still grows is read up to its present size.
func (e *env) openRereadable(ctx context.Context, name string) (content *io.SectionReader, closeFile func(), err error) {
	if name == "-" {
		return spool(ctx, e.in)
	}
	f, err := textfile.Open(name)
	if err != nil {
		return nil, nil, err
	}
	closeFile = func() { _ = f.Close() } // it was only read
	info, err := f.Stat()
	if err == nil && info.Mode().IsRegular() {
		return io.NewSectionReader(f, 0, info.Size()), closeFile, nil
	}
	defer closeFile()
	if err != nil {
		return nil, nil, err
	}
	if info.IsDir() {
		return nil, nil, hint("name one file in it", "%s is a folder", name)
	}
	return spool(ctx, f)
}

// maxSpool keeps an endless stream from filling the disk.
const maxSpool = 4 << 30

// spool copies a pipe to a temporary file that only its owner can read.
func spool(ctx context.Context, pipe io.Reader) (content *io.SectionReader, remove func(), err error) {
	const advice = "give the name of a regular file, or set TMPDIR to a folder with room"
	f, err := os.CreateTemp("", "keepmq-import-")
	if err != nil {
		return nil, nil, hint(advice, "copy the input: %w", err)
	}
	_ = os.Remove(f.Name()) // where the system allows it, not even a crash leaves it behind
	remove = func() {
		_ = f.Close()
		_ = os.Remove(f.Name())
	}
	var size int64
	copied := make(chan error, 1)
	go func() { // a read from a pipe cannot be interrupted; the end of the command ends it
		var err error
		size, err = io.Copy(f, io.LimitReader(pipe, maxSpool+1))
		copied <- err
	}()
	select {
	case <-ctx.Done():
		remove()
		return nil, nil, ctx.Err()
	case err = <-copied:
	}
	if err == nil && size > maxSpool {
		err = fmt.Errorf("it has more than %d GiB", maxSpool>>30)
	}
	if err != nil {
		remove()
		return nil, nil, hint(advice, "copy the input: %w", err)
	}
	return io.NewSectionReader(f, 0, size), remove, nil
}

// showProgress returns a function that draws a bar and ends the work with ctx, and one that removes the bar.
func (e *env) showProgress(ctx context.Context, label string) (set func(float64) error, clear func()) {
	bar := e.errw.Progress(label)
	return func(done float64) error {
		bar.Set(done)
		return ctx.Err()
	}, bar.Clear
}

// checkReadings checks a whole file, and asks about what is ambiguous in it.
func (e *env) checkReadings(ctx context.Context, content *io.SectionReader, o readingfile.Options, canAsk bool) (*readingfile.File, error) {
	for {
		progress, clearBar := e.showProgress(ctx, "Checking")
		file, err := readingfile.Check(content, o, progress)
		clearBar()
		var mistakes readingfile.Mistakes
		if errors.As(err, &mistakes) {
			return nil, hint("nothing was imported; correct the file and run the command again",
				"the file has mistakes:\n  %s", strings.Join(mistakes, "\n  "))
		}
		var question *readingfile.Question
		if !errors.As(err, &question) {
			return file, err
		}
		if err := e.askAboutFile(question, canAsk, o.Answer); err != nil {
			return nil, err
		}
	}
}

// applyStated gives a file what is known about its channels, and asks about what that leaves ambiguous.
func (e *env) applyStated(ctx context.Context, file *readingfile.File, stated []readingfile.Statement, canAsk bool) error {
	for {
		err := file.Apply(stated, func(float64) error { return ctx.Err() })
		question, ok := errors.AsType[*readingfile.Question](err)
		if !ok {
			return err
		}
		if err := e.askAboutFile(question, canAsk, file.Answer); err != nil {
			return err
		}
	}
}

// askAboutFile shows a question, and passes the answer to accept.
func (e *env) askAboutFile(question *readingfile.Question, canAsk bool, accept func(*readingfile.Question, string) bool) error {
	fmt.Fprintf(e.errw, "%s ", question.Text)
	var answer string
	if canAsk {
		_, _ = fmt.Fscanln(e.in, &answer) // without input, there is no answer
	}
	if accept(question, answer) {
		return nil
	}
	fmt.Fprintln(e.errw)
	answers := first(strings.Join(question.Answers, " or "), strings.ToUpper(question.Option))
	return hint(fmt.Sprintf("answer the question, or give --%s %s", question.Option, answers), "nothing was imported")
}
