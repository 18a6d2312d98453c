package history

import (
	"bytes"
	"context"
	"io"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/readingfile"
)

const (
	// MaxUpload is the largest file that the server imports itself. The file is held in memory,
	// because nothing may reach the disk unsealed.
	MaxUpload = 16 << 20
	// maxAuditedSources is how many devices the audit record of an uploaded file names.
	maxAuditedSources = 500
)

// An Upload is a file of readings that the server reads itself.
type Upload struct {
	Name    string
	Content io.Reader
	Options readingfile.Options
	Replace bool // readings whose times have other values; otherwise those are left out
	// Caller authenticates the request again, so that a revoked credential stops the import.
	Caller func() (iam.Actor, error)
}

// ImportFile checks a whole file, and then imports it under one audit record. Its error may be
// a *readingfile.Question or readingfile.Mistakes. The report counts what was stored before an error.
func (s *Service) ImportFile(ctx context.Context, a iam.Actor, org auth.OrgID, u Upload) (report readingfile.Report, err error) {
	if _, err := s.importer(ctx, a, org); err != nil {
		return report, err
	}
	release, err := s.uploads.Take(ctx, org)
	if err != nil {
		return report, err
	}
	defer release()
	file, err := checkUpload(ctx, u)
	if err != nil {
		return report, err
	}
	if err := s.checkCapacity(ctx, a, org, file); err != nil {
		return report, err
	}
	scope := ImportScope{File: u.Name, Readings: file.Readings, First: file.First, Last: file.Last, OnConflict: KeepStored}
	if u.Replace {
		scope.OnConflict = ReplaceValue
	}
	if devices := file.Devices(); len(devices) <= maxAuditedSources {
		scope.Sources = devices
	}
	var id string
	file.Replaces = u.Replace
	return file.Send(func(rows []reading.Row) ([]reading.Outcome, error) {
		var outcomes []reading.Outcome
		for len(outcomes) < len(rows) {
			caller, err := u.Caller()
			if err == nil && id == "" {
				id, _, err = s.StartImport(ctx, caller, org, scope)
			}
			if err != nil {
				return outcomes, err
			}
			batch, _ := reading.FormatBatch(rows[len(outcomes):], 1<<20)
			more, err := s.WithRecorded(ctx, caller, org, file.Values(), batch, func(batch string) ([]reading.Outcome, error) {
				return s.ImportBatch(ctx, caller, org, id, batch)
			})
			if err != nil {
				return outcomes, err
			}
			outcomes = append(outcomes, more...)
		}
		return outcomes, nil
	}, func(float64) error { return ctx.Err() })
}

func checkUpload(ctx context.Context, u Upload) (*readingfile.File, error) {
	if err := u.Options.Validate(); err != nil {
		return nil, errs.E(errs.Invalid, "%v", err)
	}
	content, err := io.ReadAll(io.LimitReader(u.Content, MaxUpload+1))
	if err != nil {
		return nil, errs.Wrap(errs.Invalid, err, "the file did not arrive completely; try again")
	}
	if len(content) > MaxUpload {
		return nil, errs.E(errs.Invalid, "the file has more than %d MiB; import it with keepmq history import", MaxUpload>>20)
	}
	u.Options.Untrusted = true
	file := io.NewSectionReader(cancellable{ctx, bytes.NewReader(content)}, 0, int64(len(content)))
	checked, err := readingfile.Check(file, u.Options, func(float64) error { return ctx.Err() })
	if ctx.Err() != nil {
		return nil, ctx.Err() // not the error that the readers turned it into
	}
	return checked, err
}

// cancellable stops reading a file when its context ends, even in a part of the file that has no rows.
type cancellable struct {
	ctx  context.Context
	file io.ReaderAt
}

func (c cancellable) ReadAt(p []byte, offset int64) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.file.ReadAt(p, offset)
}

// checkCapacity refuses a file with an unknown device, or with more new channels than fit.
// It gives the file the kinds and units of its channels.
func (s *Service) checkCapacity(ctx context.Context, a iam.Actor, org auth.OrgID, file *readingfile.File) error {
	channels := file.Channels()
	var wanted []SourceChannels
	for _, device := range file.Devices() {
		wanted = append(wanted, SourceChannels{Source: device, Channels: channels[device]})
	}
	sources, available, err := s.Capacity(ctx, a, org, wanted)
	if err != nil {
		return err
	}
	added := map[string]int{} // a file may name a device with and without its type
	var stated []readingfile.Statement
	for _, c := range sources {
		stated = append(stated, c.Stated...)
		added[c.Source] += c.New
		available -= c.New
		if added[c.Source] > c.Available || available < 0 {
			return errs.E(errs.Conflict, "the file has too many new channels for %s: %s", c.Source, reading.NoChannel.Reason())
		}
	}
	return file.Apply(stated, func(float64) error { return ctx.Err() })
}
