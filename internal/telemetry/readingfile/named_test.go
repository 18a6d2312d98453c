package readingfile

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// loadInto imports a file whose channels have some units, and returns the readings or the error.
func loadInto(text string, o Options, stated ...Statement) string {
	o.Device = "d"
	f, err := check(text, o)
	if err == nil {
		err = f.Apply(stated, noProgress)
	}
	if err != nil {
		return err.Error()
	}
	var all []reading.Row
	_, err = f.Send(func(rows []reading.Row) ([]reading.Outcome, error) {
		all = append(all, rows...)
		return slices.Repeat([]reading.Outcome{reading.Stored}, len(rows)), nil
	}, noProgress)
	if err != nil {
		return err.Error()
	}
	return describe(all)
}

// What becomes of a file's unit was asked in klausj1/homeassistant-statistics#190.
func TestUnitsAreConvertedOrRefused(t *testing.T) {
	const at, later = "2026-03-14 10:00", "2026-03-14 11:00"
	const converted, refused = "d/e 10:00=1.5", "cannot be converted to the channel's unit"
	renamed := func(title string) Options { return Options{Rename: map[string]string{title: "e"}} }
	for name, x := range map[string]struct {
		file, unit string
		options    Options
		want       string
	}{
		"cell":                 {"time,e\n" + at + ",1500 Wh", "kWh", Options{}, converted},
		"cell in lower case":   {"time,e\n" + at + ",1500 wh", "kWh", Options{}, converted},
		"cells of two units":   {"time,e\n" + at + ",1500 Wh\n" + later + ",2 MWh", "kWh", Options{}, converted + " 11:00=2000"},
		"title":                {"time,Import [Wh]\n" + at + ",1500", "kWh", renamed("Import [Wh]"), converted},
		"title in words":       {"time,Wasser in l\n" + at + ",1500", "m³", renamed("Wasser in l"), converted},
		"title's last word":    {"time,energy_wh\n" + at + ",1500", "kWh", renamed("energy_wh"), converted},
		"title and --unit":     {"time,x (Wh)\n" + at + ",1500", "", Options{Rename: map[string]string{"x (Wh)": "e"}, Units: []string{"kWh"}}, converted},
		"title of the values":  {"time,channel,value (Wh)\n" + at + ",e,1500", "kWh", Options{}, converted},
		"name of a series":     {"time,channel,value\n" + at + ",x [Wh],1500", "kWh", renamed("x [Wh]"), converted},
		"column":               {"time,channel,value,Unit\n" + at + ",e,1500,Wh\n" + later + ",e,2,kWh", "kWh", Options{}, converted + " 11:00=2"},
		"column, no own unit":  {"time,channel,value,Unit\n" + at + ",e,1500,Wh\n" + later + ",e,2,kWh", "", Options{}, "d/e 10:00=1500 11:00=2000"},
		"column of a wide one": {"Zeit;e;Einheit\n" + at + ";1500;Wh", "kWh", Options{}, "d/Einheit 10:00='Wh; " + converted},
		"row":                  {"time,e\n,[Wh]\n" + at + ",1500", "kWh", Options{}, converted},
		"caption":              {"Unit: Wh\ntime,e\n" + at + ",1500", "kWh", Options{}, converted},
		"no unit":              {"time,e\n" + at + ",1.5", "kWh", Options{}, converted},
		"other spelling":       {"time,e\n" + at + ",1.5 °C", "Cel", Options{}, converted},
		"the owner's word":     {"time,e\n" + at + ",1.5 °C", "Grad", Options{}, converted},
		"a flat is no unit":    {"time,unit,e\n" + at + ",B12,1.5", "kWh", Options{}, converted + "; d/unit 10:00='B12"},
		"a minimum is no unit": {"time,x (min)\n" + at + ",1.5", "°C", renamed("x (min)"), converted},
		"a phase is no unit":   {"time,Phase A\n" + at + ",1.5", "V", renamed("Phase A"), converted},
		"power for energy":     {"time,e\n" + at + ",1500 W", "kWh", Options{}, refused},
		"Fahrenheit":           {"time,x (°F)\n" + at + ",70", "°C", renamed("x (°F)"), refused},
		"degrees in a row":     {"time,e\nTS,Deg F\n" + at + ",70", "°C", Options{}, refused},
		"degrees in a column":  {"time,channel,value,unit\n" + at + ",e,70,° F", "°C", Options{}, refused},
		"degrees in a caption": {"Unit: degrees F\ntime,e\n" + at + ",70", "°C", Options{}, refused},
		"the same degrees":     {"time,e\nTS,Deg C\n" + at + ",1.5", "°C", Options{}, converted},
		"inches, abbreviated":  {"time,e\n" + at + ",1.5 in", "inch", Options{}, converted},
		"inches":               {"time,e\nTS,inch\n" + at + ",1", "mm", Options{}, refused},
		"metres for feet":      {"time,e\n" + at + ",3 m", "ft", Options{}, refused},
		"feet in a title":      {"time,x (ft)\n" + at + ",3", "m", renamed("x (ft)"), refused},
		"pounds in a row":      {"time,e\nTS,lb\n" + at + ",3", "kg", Options{}, refused},
		"a remark in a title":  {"time,x (in)\n" + at + ",1.5", "kWh", renamed("x (in)"), converted},
		"unknown in a cell":    {"time,e\n" + at + ",3 Ccf", "m³", Options{}, refused},
		"unknown in a column":  {"time,channel,value,unit\n" + at + ",e,3,Ccf", "m³", Options{}, refused},
		"unrelated in one":     {"time,channel,value,unit\n" + at + ",e,3,W\n" + later + ",e,3,kWh", "", Options{}, refused},
		"--unit against it":    {"time,e\n" + at + ",1500 Wh", "kWh", Options{Units: []string{"Wh"}}, "is in kWh, not in Wh"},
		"--unit against title": {"time,x [Wh]\n" + at + ",1500", "", Options{Units: []string{"kWh"}}, "is in Wh, not in kWh"},
	} {
		got := loadInto(x.file, x.options, Statement{Device: "d", Channel: "e", Unit: x.unit})
		if got != x.want && (strings.HasPrefix(x.want, "d/") || !strings.Contains(got, x.want)) {
			t.Errorf("%s: got %s, want %s", name, got, x.want)
		}
	}
}

func TestUnknownUnitIsNoted(t *testing.T) {
	const at = "2026-03-14 10:00"
	const note = `"e" in "cubic feet", which is not a known unit. Its numbers were taken to be in the channel's unit "m³"`
	store := func(rows []reading.Row) ([]reading.Outcome, error) {
		return slices.Repeat([]reading.Outcome{reading.Stored}, len(rows)), nil
	}
	for _, file := range []string{
		"time,e\nTS,cubic feet\n,Avg\n" + at + ",3",
		"time,channel,value,unit\n" + at + ",e,3,cubic feet",
		"Unit: cubic feet\ntime,e\n" + at + ",3",
	} {
		for unit, isNoted := range map[string]bool{"m³": true, "cubic feet": false, "": false} {
			f := require.Value(check(file, device))
			require.OK(t, f.Apply([]Statement{{Device: "d", Channel: "e", Unit: unit}}, noProgress))
			said := fmt.Sprint(require.Value(f.Send(store, noProgress)).Notes)
			if strings.Contains(said, "not a known unit") != isNoted || strings.Contains(said, note) != isNoted {
				t.Errorf("%q into %q: %s", file, unit, said)
			}
		}
	}
}

func TestReadingsGetTheUnitOfTheirTime(t *testing.T) {
	change := EarlierUnit{Before: time.Date(2026, 3, 14, 10, 30, 0, 0, time.UTC).UnixMilli(), Unit: "Wh"}
	stated := Statement{Device: "d", Channel: "e", Unit: "kWh", Earlier: []EarlierUnit{change}}
	if got := loadInto("time,e\n2026-03-14 10:00,1.5 kWh\n2026-03-14 11:00,2000 Wh", Options{}, stated); got != "d/e 10:00=1500 11:00=2" {
		t.Error(got)
	}
}

// Imports that were an hour off were reported in klausj1/homeassistant-statistics#176 and #91.
func TestZonesAreUsedOrRefused(t *testing.T) {
	const winter, summer = "\n2026-01-14 10:00,1", "\n2026-05-14 10:00,1"
	for _, x := range []struct{ file, zone, want string }{
		{"Time (Europe/Berlin),e" + winter + summer, "", "d/e 09:00=1 08:00=1"},
		{"Time [America/Argentina/Buenos_Aires],e" + winter, "Asia/Tokyo", "d/e 13:00=1"},
		{"Time (Europe/Berlin),e\n2025-10-26 02:30,1\n2025-10-26 02:30,2", "", "d/e 00:30=1 01:30=2"},
		{"Time (Europe/Berlin),e\n2025-10-26 02:30,1", "", "occurs twice in the time zone Europe/Berlin"},
		{"Time (+05:30),e" + winter, "", "d/e 04:30=1"},
		{"Time (UTC-3),e" + summer, "Europe/Berlin", "d/e 13:00=1"},
		{"time_utc,e" + summer, "Europe/Berlin", "d/e 10:00=1"},
		{"Zeit (MEZ),e" + winter, "", "d/e 09:00=1"},
		{"Zeit (MEZ/MESZ),e" + summer, "", "d/e 08:00=1"},
		{"Time (CET),e" + summer, "", "--zone Europe/Berlin if it does, and --zone +01:00 if not"},
		{"Time (CET),e" + summer, "Europe/Paris", "d/e 08:00=1"},
		{"Time (CET),e" + summer, "+01:00", "d/e 09:00=1"},
		{"Time (CEST),e" + summer, "", "d/e 08:00=1"},
		{"Time (IST),e" + winter, "", "does not tell the time zone"},
		{"Time (IST),e" + winter, "Asia/Kolkata", "d/e 04:30=1"},
		{"Time (Europe/Berln),e" + winter, "", "does not tell the time zone"},
		{"Time (UTC+01:00) Amsterdam,e" + summer, "", "does not tell the time zone"},
		{"Time (UTC-05:00 all year),e" + summer, "", "does not tell the time zone"},
		{"Time (IST),e" + winter, "UTC", "d/e 10:00=1"},
		{"Time,e" + winter, "", "names no time zone"},
		{"Time (local),e" + winter, "", "names no time zone"},
		{"Date,e\n2026-01-14,1", "", "names no time zone"},
		{"Time,e\n46036.5,1", "", "names no time zone"},
		{"Time,e\n2026-01-14T09:00Z,1" + winter, "", `names no time zone for "2026-01-14 10:00" in line 3`},
		{"All times in UTC\nTime,e" + winter, "", "names no time zone"},
		{"Time,e\n1768384800,1", "", "d/e 10:00=1"},
		{"Time (local),e" + winter, "Asia/Tokyo", "d/e 01:00=1"},
		{"Time (Europe/Berlin),e\n2026-01-14T10:00Z,1", "", "d/e 10:00=1"},
		{"Time,e\nEurope/Berlin," + winter, "", "d/e 09:00=1"},
		{"Time,e\nCET,W" + winter, "", "d/e 09:00=1"},
		{"Time zone: Europe/Berlin\nTime,e" + winter, "", "d/e 09:00=1"},
		{"time,channel,value,Time zone\n2026-01-14 10:00,e,1,Asia/Tokyo\n2026-01-14 10:00,e,2,-02:00", "", "d/e 01:00=1 12:00=2"},
		{"time,channel,value,tz\n2026-01-14 10:00,e,1,60", "", "does not tell the time zone"},
	} {
		zone, err := ParseZone(x.zone)
		require.OK(t, err)
		if x.zone == "" {
			zone = noZone
		}
		got := loadInto(x.file, Options{Zone: zone})
		if got != x.want && (strings.HasPrefix(x.want, "d/") || !strings.Contains(got, x.want)) {
			t.Errorf("%q in %s: got %s, want %s", x.file, x.zone, got, x.want)
		}
	}
}

func TestDownloadThatWasEdited(t *testing.T) {
	const header = "Time (Europe/Berlin);Device;Channel;Value;Unit;Exact time;Note\n"
	for row, want := range map[string]string{
		"14.03.2026 10:00;d;e;1,234;;2026-03-14T10:00:07.25+01:00;":                        "d/e 09:00=1.234",
		"2026-03-14 11:00:00;d;e;2,5;;;\n2026-03-14 12:00:00;d;g;1.10;;;" + LongNumberNote: "d/g 11:00=1.1",
		"2026-03-14 11:00:00;d;e;2;;;":                                                     "d/e 10:00=2",
		"2026-03-14 11:00:00;d;e;2;;2026-03-14T10:00:00+01:00;":                            "is not the exact time",
	} {
		if got := loadInto(header+";d;f;;;;Readings have expired.\n"+row, Options{}); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", row, got, want)
		}
	}
}

func TestUnitAnywhereInATitle(t *testing.T) {
	const kept, refused = "d/e 10:00=1500", "cannot be converted to the channel's unit"
	for _, x := range []struct{ title, unit, want string }{
		{"Temperature°F", "°C", refused},
		{"Temperature°C", "°F", refused},
		{"Temperature°C", "°C", kept},
		{"Temp1℉", "°C", refused},
		{"TempDegF", "°C", refused},
		{"Temp, °F (LGR S/N: 1023, SEN S/N: 1023)", "°C", refused},
		{"Temp (*F) c:1", "°C", refused},
		{"Temp *F c:1", "°C", refused},
		{"Temp (° F, inside)", "°C", refused},
		{"Energy, Wh (meter 1)", "kWh", "d/e 10:00=1.5"},
		{"Energy in Wh [meter 1]", "kWh", "d/e 10:00=1.5"},
		{"Time above 8°C today", "h", kept},
		{"Price per kWh (net)", "€", kept},
		{"N°Compteur", "kWh", kept},
	} {
		o := Options{Rename: map[string]string{x.title: "e"}}
		got := loadInto("time,\""+x.title+"\"\n2026-03-14 10:00,1500", o, Statement{Device: "d", Channel: "e", Unit: x.unit})
		if got != x.want && (x.want != refused || !strings.Contains(got, refused)) {
			t.Errorf("%s into %s: got %s, want %s", x.title, x.unit, got, x.want)
		}
	}
	if got := WithoutUnit("Temp (°F, inside)"); got != "Temp (°F, inside)" {
		t.Errorf("a remark was taken from a title: %s", got)
	}
}

func TestMentionedUnitIsNoted(t *testing.T) {
	store := func(rows []reading.Row) ([]reading.Outcome, error) {
		return slices.Repeat([]reading.Outcome{reading.Stored}, len(rows)), nil
	}
	for unit, isNoted := range map[string]bool{"kWh": true, "Wh": false, "": false} {
		f := require.Value(check("time,energy_wh_total\n2026-03-14 10:00,1500", device))
		require.OK(t, f.Apply([]Statement{{Device: "d", Channel: "energy_wh_total", Unit: unit}}, noProgress))
		said := fmt.Sprint(require.Value(f.Send(store, noProgress)).Notes)
		if strings.Contains(said, `If they are in "Wh", end the title with that unit in brackets (line 2)`) != isNoted {
			t.Errorf("into %q: %s", unit, said)
		}
	}
}

func TestZoneInASentenceIsNoted(t *testing.T) {
	const table, sentence = "\nTime,e\n2026-01-14 10:00,1", "All times shown are based on UTC -05:00 and 24-Hour clock"
	noted := []string{"mentions a time zone", "with the offset +00:00"}
	given := Options{Device: "d", Zone: require.Value(ParseZone("-05:00"))}
	runExamples(t, []example{
		{"an offset", "All times are in (UTC-05:00)" + table, device, "d/e 10:00=1", noted},
		{"a region", "Site,Times are in America/Chicago" + table, device, "d/e 10:00=1", noted},
		{"an abbreviation", "Recorded in EST" + table, device, "d/e 10:00=1", noted},
		{"answered", sentence + table, given, "d/e 15:00=1", nil},
		{"the zone that is used", "All times in UTC" + table, device, "d/e 10:00=1", nil},
		{"times with an offset", sentence + table[:len(table)-2] + "Z,1", device, "d/e 10:00=1", nil},
		{"ordinary words", "Das ist ein Export" + table, device, "d/e 10:00=1", nil},
	})
}
