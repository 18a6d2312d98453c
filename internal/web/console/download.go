package console

import (
	"mime"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/keepmq/keepmq/internal/base/csvsheet"
)

// downloadCSV answers with a file for spreadsheets, whose rows write adds. name is any text, without ".csv".
//
// The request's parameter zone names the time zone, and decimal the decimal sign. Without them,
// times are in UTC and the sign is that of the browser's language.
func (s *server) downloadCSV(w http.ResponseWriter, r *http.Request, name string, write func(*csvsheet.Writer) error) error {
	format, err := sheetFormat(r)
	if err != nil {
		return err
	}
	file := &download{w: w, name: safeFileName(name) + ".csv", contentType: csvsheet.ContentType}
	sheet := csvsheet.NewWriter(file, format)
	if err := write(sheet); err != nil {
		return s.endDownload(r, file, err)
	}
	return s.endDownload(r, file, sheet.Flush())
}

func sheetFormat(r *http.Request) (csvsheet.Format, error) {
	zone, err := formZone(r)
	if err != nil {
		return csvsheet.Format{}, err
	}
	decimal := r.FormValue("decimal")
	if decimal == "" {
		return csvsheet.Format{Zone: zone, DecimalComma: csvsheet.UsesDecimalComma(r.Header.Get("Accept-Language"))}, nil
	}
	comma, err := csvsheet.ParseDecimal(decimal)
	return csvsheet.Format{Zone: zone, DecimalComma: comma}, err
}

// safeFileName joins the words of a title with hyphens.
func safeFileName(title string) string {
	words := strings.FieldsFunc(title, func(c rune) bool { return !unicode.In(c, unicode.Letter, unicode.Mark, unicode.Digit) })
	if len(words) == 0 {
		return "keepmq"
	}
	name := []rune(strings.Join(words, "-"))
	return string(name[:min(len(name), 80)])
}

// endDownload returns a handler's result after it has written a file. A failure midway aborts the response, so
// that the browser reports the failure and does not keep a partial file as if it were complete.
func (s *server) endDownload(r *http.Request, file *download, err error) error {
	if err == nil || !file.begun {
		return err
	}
	if r.Context().Err() == nil {
		s.log.ErrorContext(r.Context(), "download cut", "route", r.Pattern, "err", err)
	}
	return http.ErrAbortHandler
}

// A download is a file that may take long as a whole, but not for any one of its parts.
type download struct {
	w           http.ResponseWriter
	name        string
	contentType string
	begun       bool
}

func (d *download) Write(p []byte) (int, error) {
	if !d.begun {
		d.begun = true
		disposition := `attachment; filename="` + d.name + `"`
		if strings.ContainsFunc(d.name, func(c rune) bool { return c > unicode.MaxASCII }) {
			disposition = mime.FormatMediaType("attachment", map[string]string{"filename": d.name})
		}
		d.w.Header().Set("Content-Type", d.contentType)
		d.w.Header().Set("Content-Disposition", disposition)
	}
	_ = http.NewResponseController(d.w).SetWriteDeadline(time.Now().Add(30 * time.Second)) // without a deadline, a failure only takes longer
	return d.w.Write(p)
}
