package console

import (
	"bytes"
	"encoding/base64"
	"encoding/csv"
	"errors"
	"html/template"
	"io"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/csvcell"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/device/csvimport"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// The console imports a file within one request. The command line takes larger ones.
const (
	importDevicesPath = "/devices/import"
	maxDeviceFile     = 2 << 20 // bytes
	maxDeviceUpload   = 3 << 20 // the file in base64, and the rest of the form
	maxImported       = 5000    // devices
	maxShownImports   = 100     // rows of the page
)

const exampleDevices = "type,id,serial,description,place\r\n" +
	"coldroom,cold-1,SN55013,Dairy,\"Bremen, Hall 3\"\r\n" +
	"coldroom,cold-2,SN55014,Meat,\"Bremen, Hall 4\"\r\n"

// An importDevicesPage asks for a file, previews it, or shows what became of it.
type importDevicesPage struct {
	frame
	said
	Types    []choice
	Type     string // for rows without one
	Mistakes []string

	Plan    *csvimport.Plan
	Ignored []string // columns
	Note    string   // on the encoding
	File    string   // in base64: the preview sends it again, so that the server keeps nothing

	Imported bool
	Warnings []string
	Tokens   template.URL // a CSV file with the new ones
}

// Example returns a file to start from.
func (importDevicesPage) Example() template.URL { return csvLink([]byte(exampleDevices)) }

// Rows returns the rows that the page shows. Failed ones come first, and existing ones last.
func (p importDevicesPage) Rows() []csvimport.Row {
	order := map[string]int{csvimport.Failed: -1, csvimport.Exists: 1}
	all := slices.Clone(p.Plan.Rows)
	slices.SortStableFunc(all, func(a, b csvimport.Row) int { return order[a.Outcome] - order[b.Outcome] })
	return all[:min(len(all), maxShownImports)]
}

func csvLink(file []byte) template.URL {
	return template.URL("data:text/csv;base64," + base64.StdEncoding.EncodeToString(file)) //nolint:gosec // base64, and never HTML
}

// importDevices serves all three steps.
func (s *server) importDevices(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	var formErr error
	if r.Method == http.MethodPost {
		formErr = r.ParseMultipartForm(maxDeviceUpload) //nolint:gosec // protect bounds the body
	}
	f, err := s.ofOrg(r, actor)
	if err != nil {
		return err
	}
	if !f.MayForAll("device:write") {
		return errs.E(errs.Denied, "Your role does not allow you to create devices.")
	}
	p := importDevicesPage{frame: f, Type: posted(r, "type")}
	p.Types, err = s.typeChoices(r, actor, f)
	if err != nil {
		return err
	}
	if _, tooLarge := errors.AsType[*http.MaxBytesError](formErr); tooLarge {
		err = errDeviceFileSize
	} else if r.Method == http.MethodPost {
		err = s.importDeviceFile(r, actor, &p)
	}
	if err != nil {
		if err := p.refused(err); err != nil {
			return err
		}
	}
	return s.render(w, r, p.status(), "device_import.html", p)
}

var errDeviceFileSize = errs.E(errs.Invalid, "the file has more than %d MiB; split it, or use keepmq device import", maxDeviceFile>>20)

// importDeviceFile previews a new file, or imports one that has been previewed.
func (s *server) importDeviceFile(r *http.Request, actor iam.Actor, p *importDevicesPage) error {
	file, previewed, err := postedDeviceFile(r)
	if err != nil {
		return err
	}
	const correct = "nothing was created; correct the file and choose it again"
	list, err := csvimport.Parse(file, p.Type)
	if err != nil {
		p.Mistakes = strings.Split(err.Error(), "\n")
		return errs.E(errs.Invalid, correct)
	}
	if len(list.Devices) > maxImported {
		return errs.E(errs.Invalid, "the file has more than %s devices; split it, or use keepmq device import", grouped(maxImported))
	}
	importer := csvimport.Importer{Devices: s.registry.Devices, Certificates: s.registry.Certificates,
		Actor: actor, Org: p.Org.ID, CreatesTypes: p.MayForAll("type:write")}
	plan, err := importer.Plan(r.Context(), list.Devices)
	if err != nil {
		return err
	}
	if len(plan.Mistakes) > 0 {
		p.Mistakes = plan.Mistakes
		return errs.E(errs.Invalid, correct)
	}
	p.Plan, p.Ignored = plan, list.Ignored
	if !utf8.Valid(textfile.Text(file)) {
		p.Note = textfile.ReadAsWindows1252
	}
	if !previewed {
		p.File = base64.StdEncoding.EncodeToString(file)
		return nil
	}
	r = collectWarnings(r)
	importer.Apply(r.Context(), plan)
	if r.PostFormValue("update") != "" {
		importer.Update(r.Context(), plan)
	}
	p.Imported = true
	p.Warnings = warning.From(r.Context()).Texts()
	p.Tokens, err = s.tokenFile(r, p.Org, plan)
	importer.RegisterCertificates(r.Context(), plan)
	return err
}

func postedDeviceFile(r *http.Request) (file []byte, previewed bool, err error) {
	if encoded := r.PostFormValue("previewed"); encoded != "" {
		file, err = base64.StdEncoding.DecodeString(encoded)
		if err != nil {
			return nil, false, errs.E(errs.Invalid, "the file was damaged on its way; choose it again")
		}
		return file, true, nil
	}
	upload, _, err := r.FormFile("file")
	if err != nil {
		return nil, false, errs.E(errs.Invalid, "choose a file first")
	}
	defer upload.Close() //nolint:errcheck // it is in memory
	file, err = io.ReadAll(upload)
	if len(file) > maxDeviceFile {
		return nil, false, errDeviceFileSize
	}
	return file, false, err
}

// tokenFile returns a link to the credentials of the devices that got a new token, or "".
func (s *server) tokenFile(r *http.Request, org records.Org, plan *csvimport.Plan) (template.URL, error) {
	lines := [][]string{{"type", "id", "client_id", "username", "token"}}
	for _, row := range plan.Rows {
		if row.NewToken.Reveal() == "" {
			continue
		}
		client, user := s.signInOf(r.Context(), row.Record)
		line := []string{row.Record.Type, row.Record.ID, client, user, row.NewToken.Reveal()}
		for i, cell := range line {
			line[i] = csvcell.Escape(cell)
		}
		lines = append(lines, line)
	}
	if len(lines) == 1 {
		return "", nil
	}
	var file bytes.Buffer
	err := csv.NewWriter(&file).WriteAll(lines)
	return csvLink(file.Bytes()), err
}
