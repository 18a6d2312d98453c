package incident

import (
	"archive/zip"
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"html/template"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

//go:embed report.html
var reportFiles embed.FS

var pages = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"time": func(t time.Time) string { return t.UTC().Format(time.DateTime) },
		"tables": func(r exposure.Reach, x exposure.Exposure) []exposure.Table {
			return r.Tables(x, time.UTC, math.MaxInt)
		},
	}).ParseFS(reportFiles, "report.html"))
})

const (
	manifestFile = "MANIFEST"
	statement    = "incident report"
)

// Report writes a ZIP file with the report, the retrospective, the data behind both, and
// the audit records of the period with their proofs. Its manifest lists the hash of each
// file and is signed with the audit key. A refusal writes nothing.
func (s *Service) Report(ctx context.Context, a iam.Actor, org auth.OrgID, id string, w io.Writer) error {
	d, err := s.Show(ctx, a, org, id)
	if err != nil {
		return err
	}
	records := audit.Export{
		Scope:  audit.Scope{Org: org, All: org == "", Operation: org == ""},
		Filter: audit.Filter{From: d.Incident.Since},
		Kind:   audit.JSONLines,
	}
	if closed := d.Incident.Closed; !closed.IsZero() {
		records.Filter.Until = closed.Add(time.Second)
	}
	var manifest strings.Builder
	z := zip.NewWriter(w)
	for _, file := range []struct {
		name  string
		write func(io.Writer) error
	}{
		{"report.html", func(w io.Writer) error { return pages().ExecuteTemplate(w, "report", d) }},
		{"retrospective.html", func(w io.Writer) error { return pages().ExecuteTemplate(w, "retrospective", d) }},
		{"incident.json", func(w io.Writer) error { return json.NewEncoder(w).Encode(d) }},
		{"audit.jsonl", func(w io.Writer) error { return s.Audit.Export(ctx, w, records) }},
		{manifestFile, func(w io.Writer) error {
			signed, err := s.Audit.SignStatement(statement, manifest.String())
			if err == nil {
				_, err = io.WriteString(w, signed)
			}
			return err
		}},
	} {
		sum := sha256.New()
		f, err := z.CreateHeader(&zip.FileHeader{Name: file.name, Method: zip.Deflate, Modified: s.Now()})
		if err == nil {
			err = file.write(io.MultiWriter(f, sum))
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", file.name, err)
		}
		fmt.Fprintf(&manifest, "%x  %s\n", sum.Sum(nil), file.name)
	}
	return z.Close()
}

// VerifyReport checks without a server that a report has exactly the files that were
// signed with the given key, and returns its incident.
func VerifyReport(r io.ReaderAt, size int64, verifierKey string) (Incident, error) {
	z, err := zip.NewReader(r, size)
	if err != nil {
		return Incident{}, errs.E(errs.Invalid, "this is not a complete ZIP file; download the report again")
	}
	var signed []byte
	f, err := z.Open(manifestFile)
	if err == nil {
		signed, err = io.ReadAll(io.LimitReader(f, 1<<16))
	}
	if err != nil {
		return Incident{}, errs.E(errs.Invalid, "this is not an incident report: it has no readable %s", manifestFile)
	}
	lines, err := audit.OpenStatement(signed, statement, verifierKey)
	if err != nil {
		return Incident{}, err
	}
	sums := map[string]string{manifestFile: fmt.Sprintf("%x", sha256.Sum256(signed))}
	for line := range strings.Lines(lines) {
		sum, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
		sums[name] = sum
	}
	for _, file := range z.File {
		want, listed := sums[file.Name]
		if !listed {
			return Incident{}, errs.E(errs.Invalid, "%q was added after the report was signed", safetext.Printable(file.Name, 100))
		}
		delete(sums, file.Name)
		sum := sha256.New()
		f, err := file.Open()
		if err == nil {
			_, err = io.Copy(sum, f)
		}
		if err != nil || hex.EncodeToString(sum.Sum(nil)) != want {
			return Incident{}, errs.E(errs.Invalid, "%s was changed after the report was signed", file.Name)
		}
	}
	if len(sums) > 0 {
		return Incident{}, errs.E(errs.Invalid, "the report lacks %s", strings.Join(slices.Sorted(maps.Keys(sums)), ", "))
	}
	var d struct{ Incident Incident }
	if f, err = z.Open("incident.json"); err == nil {
		err = json.NewDecoder(f).Decode(&d)
	}
	return d.Incident, err
}
