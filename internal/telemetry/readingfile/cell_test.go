package readingfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

func TestCellsOfAChannel(t *testing.T) {
	for _, x := range []struct{ cells, want, says string }{
		{"+1.5|007|.5|1e3|1 234.5|12,34,567.5|−2|TRUE|falsch", "1.5|7|0.5|1000|1234.5|1234567.5|-2|1|0", ""},
		{"9007199254740993|-9223372036854775807|18446744073709551615", "9007199254740993|-9223372036854775807|18446744073709551615", ""},
		{"123456789012345678901234", "123456789012345690000000", "rounded"},
		{"(3.25)|3.25-|３．２５|٣٫٢٥|($5.00)", "-3.25|-3.25|3.25|3.25|-5", `"(3.25)" in "a", which is -3.25 (4 times, as in line 2, line 3, line 4)`},
		{"21.5 °C|-3°C|22|error", "21.5|-3|22|'error", `Units were removed: "21.5 °C" in "a" is 21.5`},
		{"55%|55,5 %", "55|55.5", "Units were removed"},
		{"1013 hPa|1.5e3 hPa", "1013|1500", "Units were removed"},
		{"900 W|1.1 kW|-2.01 MW|5 mW", "900|1100|-2010000|0.005", `"1.1 kW" in "a" is 1100 W`},
		{"900 kWh|1.2 MWh", "900|1200", "1200 kWh"},
		{"512 B|1.5 KiB", "512|1536", "1536 B"},
		{"500 ms|2 s|1.5 min", "0.5|2|90", "converted"},
		{"900|1.2 K|3 Mil", "900|1200|3000000", "converted"},
		{"293 K|294 K", "293|294", "Units were removed"},
		{"12 crates|13 crates", "12|13", "Units were removed"},
		{"20 °C|68 °F", "'20 °C|'68 °F", "stored as texts"},
		{"2 open|closed", "'2 open|'closed", "stored as texts"},
		{"1st|4G|1.2.3|10.200.100.100|2-3|12:30", "'1st|'4G|'1.2.3|'10.200.100.100|'2-3|'12:30", "stored as texts"},
		{"nan|1|-NaN|inf|#DIV/0!|null|n/a|-", "1", "Skipped 7 readings (line 2, line 4, line 5): a word for a missing value"},
		{"89490200001234567891", "'89490200001234567891", "stored as texts"},
		{"null|null", "", "Skipped 2 readings"},
		{"none|heating|unknown", "'none|'heating|'unknown", ""},
		{"'007|'nan|'", "'007|'nan|''", ""},
		{"1e101|1e999|1", "1", "Skipped 2 readings (line 2, line 3): a number beyond"},
		{strings.Repeat("x", 2001) + "|ok", "'ok", "more than 2000 bytes"},
	} {
		got, said := loadColumn(t, x.cells, device)
		if got != x.want || !strings.Contains(said, x.says) || x.says == "" && said != "[] []" {
			t.Errorf("%s: %s, want %s; it says %s, want %q", x.cells, got, x.want, said, x.says)
		}
	}
}

func TestChosenUnit(t *testing.T) {
	if got, _ := loadColumn(t, "900 W|1.2 kW", Options{Device: "d", Units: []string{"hPa", "kW"}}); got != "0.9|1.2" {
		t.Errorf("in kW: %s", got)
	}
}

// loadColumn imports cells, separated by |, as one channel.
func loadColumn(t *testing.T, cells string, o Options) (values, said string) {
	t.Helper()
	file := "time;a\n"
	for i, cell := range strings.Split(cells, "|") {
		file += fmt.Sprintf("%d;%s\n", 1_700_000_000+i, cell)
	}
	rows, report, err := load(file, o)
	if err != nil {
		t.Errorf("%s: %v", cells, err)
	}
	var all []string
	for _, r := range rows {
		all = append(all, valueOf(r))
	}
	return strings.Join(all, "|"), fmt.Sprint(report.Notes, report.Skipped)
}

// An export of a channel with numbers and texts must not lose the texts that look like something else.
func TestExportedWordsStayTexts(t *testing.T) {
	for _, words := range []map[string]bool{failures, placeholders, wordSet("=1+1 007 21,5 5% $5 (3) ３ 'x NaN True wahr falsch vrai faux false")} {
		for word := range words {
			rows, _, err := load("time,device,channel,value\n1700000000,d,a,1.5\n1700000001,d,a,\""+reading.Escape(word)+`"`, Options{})
			if err != nil || len(rows) != 2 || rows[1].Text != word {
				t.Errorf("%q: %v, %v", word, rows, err)
			}
		}
	}
}
