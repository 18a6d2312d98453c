package readingfile

import (
	"archive/zip"
	"encoding/xml"
	"errors"
	"io"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Limits that keep a small archive from taking much memory or time.
const (
	maxUnpacked      = 4 << 30  // bytes of all parts that one pass reads
	maxRatio         = 200      // of unpacked to packed bytes; real workbooks have 5 to 30
	alwaysUnpacked   = 16 << 20 // bytes that are allowed at any ratio
	maxDescription   = 32 << 20 // bytes of a part that lists sheets or styles
	maxSharedStrings = 48 << 20 // bytes in memory
	maxXMLToken      = 1 << 20  // bytes of a tag or a text
	maxSheets        = 1000
)

// A workbook is an xlsx file (ECMA-376). Its sheets are streamed.
type workbook struct {
	parts    map[string]*zip.File // by lower-case name
	budget   uint64               // bytes that may still be unpacked
	sheets   []sheet
	hidden   []string // names of the sheets that are left out
	date1904 bool
	styles   []numberStyle // by a cell's style index

	shared     strings.Builder // the shared strings, joined
	sharedEnds []uint32
}

type sheet struct {
	name string
	part *zip.File
}

// A numberStyle says how a cell's format interprets its number.
type numberStyle uint8

const (
	plainStyle numberStyle = iota
	dateStyle
	percentStyle
)

// openWorkbook reads all but the sheets. With a name in only, it leaves out the other sheets.
func openWorkbook(file *io.SectionReader, only string) (*workbook, error) {
	archive, err := zip.NewReader(file, file.Size())
	if err != nil {
		return nil, damagedWorkbook(err)
	}
	w := &workbook{parts: map[string]*zip.File{}, budget: uint64(min(alwaysUnpacked+maxRatio*file.Size(), maxUnpacked))}
	for _, part := range archive.File {
		w.parts[strings.ToLower(strings.ReplaceAll(part.Name, `\`, "/"))] = part
	}
	if w.parts["xl/workbook.xml"] == nil {
		return nil, mistake("this archive is not an xlsx workbook; unpack it, or save it as xlsx or CSV")
	}
	if err := w.readSheetList(only); err != nil {
		return nil, err
	}
	if err := w.readStyles(); err != nil {
		return nil, err
	}
	if err := w.readSharedStrings(); err != nil {
		return nil, err
	}
	return w, nil
}

func damagedWorkbook(cause any) error {
	return mistake("the workbook is damaged (%v); open it and save it again, as xlsx or CSV", cause)
}

func largeWorkbook(what string) error {
	return mistake("the workbook is too large: %s; save it as CSV", what)
}

// reserve charges a part to the budget. Package zip refuses a part that is larger than it claims.
func (w *workbook) reserve(part *zip.File) error {
	if part.UncompressedSize64 > w.budget {
		return largeWorkbook("it unpacks to more than 4 GiB, or 200 times its size")
	}
	w.budget -= part.UncompressedSize64
	return nil
}

// describe calls visit for each start tag of a small part. A missing part has none.
func (w *workbook) describe(name string, visit func(xml.StartElement)) error {
	part := w.parts[name]
	if part == nil {
		return nil
	}
	if part.UncompressedSize64 > maxDescription {
		return largeWorkbook(name + " has more than 32 MiB")
	}
	return readXML(part, func(token xml.Token, _ int64) error {
		if start, ok := token.(xml.StartElement); ok {
			visit(start)
		}
		return nil
	})
}

func (w *workbook) readSheetList(only string) error {
	parts := map[string]*zip.File{} // by relationship
	err := w.describe("xl/_rels/workbook.xml.rels", func(e xml.StartElement) {
		target, absolute := strings.CutPrefix(strings.ToLower(attribute(e, "Target")), "/")
		if !absolute {
			target = path.Join("xl", target)
		}
		parts[attribute(e, "Id")] = w.parts[target]
	})
	if err != nil {
		return err
	}
	var names []string
	err = w.describe("xl/workbook.xml", func(e xml.StartElement) {
		if e.Name.Local == "workbookPr" && slices.Contains([]string{"1", "true"}, attribute(e, "date1904")) {
			w.date1904 = true
		}
		if e.Name.Local != "sheet" || len(names) > maxSheets {
			return
		}
		name := attribute(e, "name")
		names = append(names, quote(name))
		switch hidden := slices.Contains([]string{"hidden", "veryHidden"}, attribute(e, "state")); {
		case only == "" && hidden:
			w.hidden = append(w.hidden, name)
		case only == "", strings.EqualFold(name, only):
			w.sheets = append(w.sheets, sheet{name, parts[attribute(e, "id")]})
		}
	})
	switch {
	case err != nil:
		return err
	case len(names) > maxSheets:
		return largeWorkbook("it has more than 1,000 sheets")
	case only != "" && len(w.sheets) == 0:
		return mistake("there is no sheet %s; give --sheet one of %s", quote(only), strings.Join(names, ", "))
	}
	for _, s := range w.sheets {
		if s.part == nil {
			return damagedWorkbook("the sheet " + quote(s.name) + " is missing")
		}
		if err := w.reserve(s.part); err != nil {
			return err
		}
	}
	return nil
}

func (w *workbook) readStyles() error {
	custom := map[int]numberStyle{}
	var section string
	return w.describe("xl/styles.xml", func(e xml.StartElement) {
		id, _ := strconv.Atoi(attribute(e, "numFmtId")) // without one, 0 is the format General
		switch e.Name.Local {
		case "numFmts", "cellStyleXfs", "cellXfs", "dxfs":
			section = e.Name.Local
		case "numFmt":
			if section == "numFmts" {
				custom[id] = customStyle(attribute(e, "formatCode"))
			}
		case "xf":
			style, ok := custom[id]
			if !ok {
				style = builtinStyle(id)
			}
			if section == "cellXfs" {
				w.styles = append(w.styles, style)
			}
		}
	})
}

// builtinStyle knows the formats that a file uses without defining them, East Asian dates too.
func builtinStyle(id int) numberStyle {
	switch {
	case id == 9, id == 10:
		return percentStyle
	case 14 <= id && id <= 22, 27 <= id && id <= 36, 45 <= id && id <= 47, 50 <= id && id <= 58:
		return dateStyle
	}
	return plainStyle
}

// formatLiterals matches the parts of a format code that are not placeholders.
var formatLiterals = regexp.MustCompile(`"[^"]*"|[\\_*].|\[[^\]]*\]|(?i:general|standard)`)

func customStyle(code string) numberStyle {
	code = strings.ToLower(formatLiterals.ReplaceAllString(code, ""))
	switch {
	case strings.Contains(code, "%"):
		return percentStyle
	case strings.ContainsAny(code, "ymdhs") && !strings.ContainsAny(strings.ReplaceAll(code, "s.0", ""), "#?") && !strings.HasPrefix(code, "0"):
		return dateStyle
	}
	return plainStyle
}

func (w *workbook) readSharedStrings() error {
	part := w.parts["xl/sharedstrings.xml"]
	if part == nil {
		return nil
	}
	if err := w.reserve(part); err != nil {
		return err
	}
	var text cellText
	return readXML(part, func(token xml.Token, _ int64) error {
		if err := text.add(token); err != nil {
			return err
		}
		if end, ok := token.(xml.EndElement); ok && end.Name.Local == "si" {
			w.shared.WriteString(text.take())
			w.sharedEnds = append(w.sharedEnds, uint32(w.shared.Len()))
		}
		if w.shared.Len()+4*len(w.sharedEnds) > maxSharedStrings {
			return largeWorkbook("it has more than 48 MiB of different texts")
		}
		return nil
	})
}

func (w *workbook) sharedString(index string) (string, error) {
	i, err := strconv.Atoi(index)
	if err != nil || i < 0 || i >= len(w.sharedEnds) {
		return "", damagedWorkbook("a cell refers to a text that is missing")
	}
	var start uint32
	if i > 0 {
		start = w.sharedEnds[i-1]
	}
	return w.shared.String()[start:w.sharedEnds[i]], nil
}

func attribute(e xml.StartElement, name string) string {
	for _, a := range e.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}

// readXML calls visit with each token of a part and its offset. Raw tokens need no memory
// for the elements that are open.
func readXML(part *zip.File, visit func(token xml.Token, offset int64) error) error {
	content, err := part.Open()
	if err != nil {
		return damagedWorkbook(err)
	}
	defer content.Close() //nolint:errcheck // read only
	limited := &io.LimitedReader{R: content}
	decoder := xml.NewDecoder(limited)
	for {
		limited.N = maxXMLToken
		token, err := decoder.RawToken()
		switch {
		case limited.N == 0:
			return largeWorkbook("a tag or a text has more than 1 MiB")
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return damagedWorkbook(err)
		}
		if err := visit(token, decoder.InputOffset()); err != nil {
			return err
		}
	}
}
