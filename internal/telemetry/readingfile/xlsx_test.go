package readingfile

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"testing"
)

// workbookOf returns an xlsx file with sheets called S1, S2 and so on. parts replace the usual ones.
func workbookOf(parts map[string]string, sheets ...string) string {
	all := map[string]string{
		"xl/sharedStrings.xml": `<sst><si><t>time</t></si><si><r><t>te</t></r><r><t>mp</t></r><rPh><t>x</t></rPh></si></sst>`,
		"xl/styles.xml": `<styleSheet><numFmts><numFmt numFmtId="164" formatCode="[$-407]dd\.mm\.yyyy\ hh:mm:ss.000"/>` +
			`<numFmt numFmtId="165" formatCode="0.0&quot; days&quot;;[Red]0.0"/></numFmts><cellStyleXfs><xf numFmtId="14"/></cellStyleXfs>` +
			`<cellXfs><xf numFmtId="0"/><xf numFmtId="164"/><xf numFmtId="14"/><xf numFmtId="20"/><xf numFmtId="9"/><xf numFmtId="165"/></cellXfs></styleSheet>`,
	}
	var list, relationships string
	for i, rows := range sheets {
		list += fmt.Sprintf(`<sheet name="S%d" r:id="r%[1]d"/>`, i+1)
		relationships += fmt.Sprintf(`<Relationship Id="r%d" Target="worksheets/s%[1]d.xml"/>`, i+1)
		all[fmt.Sprintf("xl/worksheets/s%d.xml", i+1)] = "<worksheet><sheetData>" + rows + "</sheetData></worksheet>"
	}
	all["xl/workbook.xml"] = "<workbook><sheets>" + list + "</sheets></workbook>"
	all["xl/_rels/workbook.xml.rels"] = "<Relationships>" + relationships + "</Relationships>"
	maps.Copy(all, parts)
	var file strings.Builder
	archive := zip.NewWriter(&file)
	for name, content := range all {
		w, _ := archive.Create(name) // writing to memory cannot fail
		_, _ = io.WriteString(w, content)
	}
	_ = archive.Close()
	return file.String()
}

const sheetHeader = `<row><c t="s"><v>0</v></c><c t="s"><v>1</v></c></row>`

// sheetRow is a row at an hour of 20 May 2025.
func sheetRow(hour int, cell string) string {
	return fmt.Sprintf(`<row><c s="1"><v>%v</v></c>%s</row>`, 45797+float64(hour)/24, cell)
}

func inline(text string) string { return `<c t="inlineStr"><is><t>` + text + `</t></is></c>` }

func TestWorkbookCells(t *testing.T) {
	cells := sheetHeader + sheetRow(1, `<c><v>1.234</v></c>`) + sheetRow(2, inline("2,5")) + sheetRow(3, `<c t="b"><v>1</v></c>`) +
		sheetRow(4, `<c s="4"><v>0.55</v></c>`) + sheetRow(5, `<c s="5"><f>A1</f><v>7</v></c>`) + sheetRow(6, `<c t="e"><v>#DIV/0!</v></c>`) +
		sheetRow(7, `<c><f>A1</f><v/></c>`) + sheetRow(8, inline("a_x000A_b &amp; c"))
	sparse := `<x:row r="3"><x:c r="B3" t="str"><x:v>Date</x:v></x:c><x:c t="s"><x:v>0</x:v></x:c><x:c r="AA3" t="s"><x:v>1</x:v></x:c></x:row>` +
		`<row r="9"><c r="A9" s="1"/><c r="B9" s="2"><v>45797</v></c><c r="C9" s="3"><v>0.41666666666666669</v></c><c r="AA9"><v>1</v></c></row>` +
		`<row><c r="B10" t="d"><v>2025-05-20T11:00:00</v></c><c r="AA10"><v>2</v></c></row>`
	runExamples(t, []example{
		{"kinds", workbookOf(nil, cells), device, "d/temp 01:00=1.234 02:00=2.5 03:00=1 04:00=55 05:00=7 08:00='a\nb & c",
			[]string{`Skipped 2 readings (row 7 of sheet "S1", row 8 of sheet "S1")`}},
		{"gaps, and date and time apart", workbookOf(nil, sparse), device, "d/temp 10:00=1 11:00=2", nil},
	})
}

func TestWorkbookDates(t *testing.T) {
	serials := map[string]string{"0": "45797.416669560188", "false": "45797.416669560188", "1": "44335.416669560188", "true": "44335.416669560188"}
	for flag, serial := range serials {
		book := map[string]string{"xl/workbook.xml": `<workbook><workbookPr date1904="` + flag + `"/><sheet name="S" r:id="r1"/></workbook>`}
		for _, style := range []string{"0", "1"} {
			rows, _, err := load(workbookOf(book, sheetHeader+`<row><c s="`+style+`"><v>`+serial+`</v></c><c><v>1</v></c></row>`), device)
			if err != nil || timeOf(rows[0]).String() != "2025-05-20 10:00:00.25 +0000 UTC" {
				t.Errorf("date1904=%s with style %s: %v, %v", flag, style, rows, err)
			}
		}
	}
}

func TestSeveralSheets(t *testing.T) {
	sheet := func(from, to int) string {
		return sheetHeader + sheetRow(from, "<c><v>1</v></c>") + sheetRow(to, "<c><v>2</v></c>")
	}
	hidden := map[string]string{"xl/workbook.xml": `<workbook><sheet name="S1" r:id="r1"/><sheet name="S2" state="hidden" r:id="r2"/></workbook>`}
	runExamples(t, []example{
		{"one after the other", workbookOf(nil, sheet(1, 2), "<row>"+inline("About")+"</row>", sheet(3, 4)), device,
			"d/temp 01:00=1 02:00=2 03:00=1 04:00=2", []string{`"S2" has no header`}},
		{
			"side by side",
			workbookOf(nil, sheet(1, 3), sheet(2, 4)),
			device,
			"d/S1.temp 01:00=1 03:00=2; d/S2.temp 02:00=1 04:00=2",
			[]string{"the name of its sheet"},
		},
		{"hidden", workbookOf(hidden, sheet(1, 3), sheet(2, 4)), device, "d/temp 01:00=1 03:00=2", []string{`"S2" is hidden`}},
		{"chosen", workbookOf(hidden, sheet(1, 3), sheet(2, 4)), Options{Device: "d", Sheet: "s2"}, "d/temp 02:00=1 04:00=2", nil},
	})
}

func TestWorkbookLimits(t *testing.T) {
	sameSheet := map[string]string{"xl/workbook.xml": "<workbook>" + strings.Repeat(`<sheet name="S" r:id="r1"/>`, 900) + "</workbook>"}
	for want, file := range map[string]string{
		"200 times its size":          workbookOf(nil, strings.Repeat(" ", 24<<20)),
		"it unpacks to more":          workbookOf(sameSheet, strings.Repeat("<row/>", 20_000)),
		"a tag or a text has more":    workbookOf(nil, "<row>"+inline(strings.Repeat("x", 2<<20))+"</row>"),
		"very wide and almost empty":  workbookOf(nil, strings.Repeat(`<row r="99"><c r="XFD1"><v>1</v></c></row>`, 2000)),
		"columns, but a file may":     workbookOf(nil, `<row><c r="ZZZZZZZZZZZZZZZZ1"><v>1</v></c></row>`),
		"refers to a text that is":    workbookOf(nil, `<row><c t="s"><v>2</v></c></row>`),
		`the sheet "S1" is missing`:   workbookOf(map[string]string{"xl/_rels/workbook.xml.rels": ""}, ""),
		"damaged (XML syntax error":   workbookOf(nil, "<row><c"),
		"damaged (zip: not a valid z": workbookOf(nil, sheetHeader)[:300],
	} {
		_, err := check(file, device)
		if !errors.As(err, new(Mistakes)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
