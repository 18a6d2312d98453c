package reading

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// All of these say the same.
var files = []string{
	"time,device,channel,value\n2024-03-14T15:09:00Z,d,kWh,1234.5\n",
	"\uFEFFMeter 7;;\r\n\r\nDatum;Uhrzeit;kWh\r\n14.03.2024;15:09;1.234,5\r\n;;\r\n",
	"TIME\tkWh\r14/03/24 15:09:00\t1\u202f234,5\r",
	"Date, kWh\n\"3/14/2024, 3:09 PM\", \"1,234.5\"\n",
	"sep=;\nts;kWh\n1710428940000;1'234.5\n",
	"time;kWh\n45365,63125;1,2345E+03\n",
}

func TestCSV(t *testing.T) {
	o := CSVOptions{Device: "d", Zone: time.UTC}
	for _, file := range files {
		if got, err := ParseCSV([]byte(file), o); fmt.Sprint(got) != "map[d:[{kWh 1710428940000 0 1234.5 0 }]]" {
			t.Errorf("%q: %v, %v", file, got, err)
		}
	}
	for file, option := range map[string]string{"time,a\n03/04/2024,1": "dates", "time;a\n2024-01-01;5.000": "decimal", "time,a\n2024-01-01,\"5,000\"": "decimal"} {
		_, err := ParseCSV([]byte(file), o)
		if ask := new(AmbiguityError); !errors.As(err, &ask) || ask.Option != option {
			t.Errorf("%q: %v, want a question about %s", file, err, option)
		}
	}
	for file, want := range map[string]string{
		"time,a\n2024-01-01,21,5":                "line 2: the row has more cells",
		"time;a\n2024-01-01;1,5\n2024-01-02;1.5": "line 3: \"1.5\" has a decimal point",
		"time,a\n13/01/2024,1\n01/13/2024,1":     "line 3: \"01/13/2024\" is not a time",
		"time,a\n2024-02-30,1":                   "is not a time",
		"time,a\n2999-01-01,1":                   "future",
		"time,a\n2024-01-01,NaN":                 "NaN",
		"a,b\n1,2":                               "no header",
	} {
		if _, err := ParseCSV([]byte(file), o); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", file, err, want)
		}
	}
	for _, text := range []string{"=1+1", "007", "true", "'x", "@cmd", "-3", "21,5"} {
		if _, back, _ := parseCell(Escape(text), ""); back != text || Escape(text)[0] != '\'' {
			t.Errorf("%q is exported as %q, and imported as %q", text, Escape(text), back)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, s := range files {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		rows, _ := ParseCSV(b, CSVOptions{Device: "d", Zone: time.UTC})
		for _, v := range rows["d"] {
			if v.Check() != nil || v.Time < 0 {
				t.Errorf("%+v cannot be stored", v)
			}
		}
	})
}

func TestWideFiles(t *testing.T) {
	wide := func(columns int) string {
		var header strings.Builder
		for i := range columns {
			fmt.Fprintf(&header, ",c%d", i)
		}
		return "time" + header.String() + "\n"
	}
	o := CSVOptions{Device: "d", Zone: time.UTC}
	for file, want := range map[string]string{
		wide(2001) + "2024-01-01,1":                             "line 1 has 2002 columns, but a file may have at most 2000",
		wide(20_000) + strings.Repeat("1700000000,1\n", 20_000): "line 1 has 20001 columns",
		wide(1) + "2024-01-01" + strings.Repeat(",", 100_000):   "line 2 has 100001 columns",
	} {
		if _, err := ParseCSV([]byte(file), o); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.30q: %v, want %s", file, err, want)
		}
	}
	for _, file := range []string{
		wide(2000) + "2024-01-01,1\n2024-01-02",
		"time,c0" + strings.Repeat(",", 16_382) + "\n2024-01-01,1", // a sheet's empty columns
		"time,value,channel,device\n2024-01-01,1\n2024-01-02",
	} {
		if got, err := ParseCSV([]byte(file), o); len(got["d"]) != 1 {
			t.Errorf("%.30q: %v, %v", file, got, err)
		}
	}
}
