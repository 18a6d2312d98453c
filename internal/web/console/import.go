package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/readingfile"
)

const (
	// importPath takes a file of readings as its body, up to history.MaxUpload bytes.
	importPath = "/dashboards/import"
	importTime = 3 * time.Minute
)

// An importAnswer is what assets/import.js shows.
type importAnswer struct {
	Summary string   `json:"summary"`
	Details []string `json:"details"`
	Failed  bool     `json:"failed"`
	Field   string   `json:"field,omitempty"` // of the form, in which to answer a question
}

// importReadings imports the file in the request's body.
func (s *server) importReadings(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	q := r.URL.Query()
	ctx, cancel := context.WithTimeout(r.Context(), importTime)
	defer cancel()
	ctx, warnings := warning.Collect(ctx)
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(importTime)) // if it fails, the usual one applies
	_ = control.SetWriteDeadline(time.Now().Add(2 * importTime))
	upload := history.Upload{
		Name: q.Get("name"), Content: r.Body, Replace: q.Get("on-conflict") == "replace",
		Caller: func() (iam.Actor, error) { return s.session(r) },
		Options: readingfile.Options{
			Device: q.Get("device"), DeviceColumn: q.Get("device-column"), TimeColumn: q.Get("time-column"), Sheet: q.Get("sheet"),
			Dates: q.Get("dates"), Decimal: q.Get("decimal"), RepeatedHour: q.Get("repeated-hour"), Now: time.Now(),
			Texts: channelList(q.Get("text")), Numbers: channelList(q.Get("number")), Values: q.Get("values"),
		},
	}
	var report readingfile.Report
	upload.Options.Zone, err = importZone(q.Get("zone"))
	if err == nil {
		report, err = s.History.ImportFile(ctx, actor, org.ID, upload)
	}
	answer, err := describeImport(report, err)
	if err != nil {
		return err
	}
	answer.Details = append(answer.Details, warnings.Texts()...)
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // fails only if the browser has gone
	return nil
}

// importZone returns the zone that the form names, or nil. The server's own zone says nothing about somebody's file.
func importZone(name string) (*time.Location, error) {
	if name == "" {
		return nil, nil
	}
	zone, err := readingfile.ParseZone(name)
	if err != nil || zone == time.Local {
		return nil, errs.E(errs.Invalid, "the time zone must be one such as UTC, Europe/Berlin or +01:00")
	}
	return zone, nil
}

// channelList returns the names in a field that separates them with commas.
func channelList(field string) (names []string) {
	for name := range strings.SplitSeq(field, ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// describeImport describes the result of an import. It returns an error only if the person cannot fix it.
func describeImport(report readingfile.Report, err error) (importAnswer, error) {
	var question *readingfile.Question
	var mistakes readingfile.Mistakes
	var refusal said
	switch {
	case err == nil:
		return describeReport(report), nil
	case errors.As(err, &question) && question.Option == readingfile.ZoneOption:
		return importAnswer{Summary: question.Text + " Enter it, and import again.", Failed: true, Field: question.Option}, nil
	case errors.As(err, &question):
		return importAnswer{Summary: question.Text + " Choose under Options, and import again.", Failed: true, Field: question.Option}, nil
	case errors.As(err, &mistakes):
		return importAnswer{Summary: "Nothing was imported. The file has mistakes:", Details: mistakes, Failed: true}, nil
	case errors.Is(err, context.DeadlineExceeded):
		refusal.Wrong = "it took too long; use keepmq history import"
	default:
		if err := refusal.refused(err); err != nil {
			return importAnswer{}, err
		}
	}
	summary := "Nothing was imported"
	if report.Readings.Total > 0 {
		summary = "The import stopped after " + plural(int(report.Readings.Stored+report.Readings.AlreadyThere), "reading")
	}
	return importAnswer{Summary: summary + ": " + strings.TrimSuffix(refusal.Wrong, ".") + ".", Failed: true}, nil
}

func describeReport(report readingfile.Report) importAnswer {
	count := func(name string, c readingfile.Counts) string {
		return fmt.Sprintf("%s: %d in the file, %d stored, %d already there, %d skipped.", name, c.Total, c.Stored, c.AlreadyThere, c.Skipped)
	}
	answer := importAnswer{
		Summary: fmt.Sprintf("Imported %s. Reload the page to see the result.", plural(int(report.Readings.Stored), "reading")),
		Details: []string{count("Rows", report.Rows), count("Readings", report.Readings)},
	}
	if n := report.LeftOut(); n > 0 {
		answer.Summary = fmt.Sprintf("Imported %s, and left out %d. See below why.", plural(int(report.Readings.Stored), "reading"), n)
		answer.Failed = true
	}
	for _, n := range report.Notes {
		answer.Details = append(answer.Details, n.String())
	}
	for _, s := range report.Skipped {
		if s.Reason == readingfile.ReasonDiffers {
			s.Message, answer.Field = "the history has another value at that time; to correct it, choose Replace under Options, and import again", "on-conflict"
		}
		answer.Details = append(answer.Details, s.String())
	}
	return answer
}
