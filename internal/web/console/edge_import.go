package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/edge/registermap"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// An edgeImport is the form that turns a register map into a source, and its result.
type edgeImport struct {
	Open   bool // it was submitted
	Form   []input
	Result registermap.Result
}

// newEdgeImport returns the form, with what was posted to it.
func newEdgeImport(r *http.Request, result registermap.Result) edgeImport {
	form := []input{
		{Name: "csv", Label: "Register map", Type: "area", Hint: "Paste the rows from a spreadsheet or a CSV file, with their titles."},
		{Name: "address", Label: "Address", Max: 300, Hint: "Enter a URL, or the path of a serial port.", Example: "modbus://192.168.1.10"},
		{Name: "source", Label: "Name of the source", Max: 36, Optional: true},
		{Name: "unit", Label: "Unit ID", Max: 5, Optional: true},
		{Name: "numbering", Label: "Numbering", Hint: "Choose the number that the map gives to the first holding register.",
			Choices: []choice{{"", "As the map shows"}, {"0", "0"}, {"1", "1"}, {"40001", "40001"}}},
		{Name: "table", Label: "Register table for rows without one",
			Choices: []choice{{"", "holding"}, {"input", "input"}, {"coil", "coil"}, {"discrete", "discrete"}}},
		{Name: "scale", Label: "Scale", Hint: "Choose how the factors in the map are applied.",
			Choices: []choice{{"", "As the map shows"}, {"multiply", "multiply"}, {"divide", "divide"}, {"power", "power of ten"}}},
		{Name: "order", Label: "Byte order",
			Choices: []choice{{"", "ABCD"}, {"CDAB", "CDAB"}, {"BADC", "BADC"}, {"DCBA", "DCBA"}}},
	}
	form = foldNamed(form, "numbering", "table", "scale", "order")
	for i := range form {
		form[i].Value = r.PostFormValue(form[i].Name)
	}
	return edgeImport{Open: r.PostFormValue("do") == "import", Form: form, Result: result}
}

func (s *server) importRegisterMap(r *http.Request, actor iam.Actor, org auth.OrgID, device string) (registermap.Result, error) {
	options := registermap.Options{
		Address: posted(r, "address"), Name: posted(r, "source"), Unit: posted(r, "unit"),
		Numbering: posted(r, "numbering"), Table: posted(r, "table"), Scale: posted(r, "scale"), Order: posted(r, "order"),
	}
	return s.Edge.ImportRegisterMap(r.Context(), actor, org, device, r.PostFormValue("csv"), options)
}

// withSource returns the editor's text with an imported source after its others. It fails
// if that gives no valid configuration, as when the name is taken or the indents differ.
func withSource(text, imported string) (joined string, ok bool) {
	notes, source, ok := strings.Cut(imported, "sources:\n")
	if !ok {
		return "", false
	}
	text = strings.TrimSpace(plan.Clean(text))
	if text == strings.TrimSpace(exampleConfiguration) || text == "sources: []" {
		return imported, true
	}
	joined = text + "\n" + notes + source
	_, err := plan.Parse(joined)
	return joined, err == nil
}
