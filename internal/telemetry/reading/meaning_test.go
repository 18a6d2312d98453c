package reading

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func parseWith(meanings Meanings, payload string) Event {
	return ParseEvent(Message{Name: "status", Type: "meter", Meanings: meanings, Payload: []byte(payload), Arrived: arrived})
}

func TestStatedValues(t *testing.T) {
	number, text := Meaning{Kind: KindNumber}, Meaning{Kind: KindText}
	for _, c := range []struct {
		meaning     Meaning
		value, want string
	}{
		// thingsboard #15818
		{text, `"0042"`, `a="0042"`},
		{text, `1.10`, `a="1.10"`},
		{text, `"20.6 °C"`, `a="20.6 °C"`},
		{text, `["007",1.0]`, `a[0]="007" a[1]="1.0"`},
		{Meaning{Kind: KindText, Missing: []string{"0"}}, `"000"`, `a="000"`},
		{Meaning{Kind: KindState}, `["3","5 V"]`, `a[0]=3 a[1]="5 V"`},
		// home-assistant #91592
		{Meaning{SentUnit: "°C"}, `["20.6 °C","−3,5℃",7]`, `a[0]=20.6 a[1]=-3.5 a[2]=7`},
		{Meaning{SentUnit: "W"}, `["1.2 kW","5 V"]`, `a[0]=1200 !other unit:1`},
		{number, `"1.2 kW"`, `a=1.2`},
		{Meaning{Scale: 2}, `"1.2 kW"`, `a=2.4 !unit of a:0`},
		{number, `["0x1F","ON",false,"00000000042"]`, `a[0]=31 a[1]=1 a[2]=0 a[3]=42`},
		{number, `["1,234.5","1.234,5","1,234,567","0,125"]`, `a[0]=1234.5 a[1]=1234.5 a[2]=1234567 a[3]=0.125`},
		{number, `["error","1.2.3","12 34","2h30","1,2,3"]`, `!no number:5`},
		{number, `"1,234"`, `!decimal mark:1`},
		{Meaning{DecimalMark: DecimalComma}, `["1,234","1.234",1.234,"21.5"]`, `a[0]=1.234 a[1]=1234 a[2]=1.234 !no number:1`},
		{Meaning{DecimalMark: DecimalPoint}, `["1,234","21,5"]`, `a[0]=1234 !no number:1`},
		// pysunspec2 #72
		{Meaning{Scale: 0.1}, `302`, `a=30.2`},
		{Meaning{Scale: 0.01, Offset: -273.15}, `[29315,0]`, `a[0]=20 a[1]=-273.15`},
		{Meaning{Offset: 1}, `9007199254740992`, `a=9007199254740993`},
		{Meaning{Scale: 1e18}, `1e99`, `!value:1`},
		// home-assistant #49415, esphome-canopen #12
		{Meaning{Scale: 0.1, Missing: []string{"999", "n/a", "nan"}}, `[999,"999.0 °C","N/A",NaN,9990]`, `a[4]=999`},
		{Meaning{Missing: []string{"18446744073709551615"}}, `[18446744073709551615,18446744073709551614]`, `a[1]=18446744073709551614`},
	} {
		if got := describe(parseWith(Meanings{"a": &c.meaning}, `{"a":`+c.value+`}`)); got != c.want {
			t.Errorf("%+v, %s:\n got %s\nwant %s", c.meaning, c.value, got, c.want)
		}
	}
	if got := describe(parseWith(Meanings{"status": &text}, "2024.10")); got != `status="2024.10"` {
		t.Errorf("a bare value is %s", got)
	}
}

// The reference calculates in whole thousandths.
func TestScaleIsDecimal(t *testing.T) {
	random := rand.New(rand.NewPCG(6, 7))
	for range 5000 {
		raw, scale, offset := random.Int64N(2e9)-1e9, 1+random.Int64N(9999), random.Int64N(2e6)-1e6
		m := &Meaning{Scale: float64(scale) / 1000, Offset: float64(offset) / 1000}
		got := parseWith(Meanings{"a": m}, fmt.Sprintf(`{"a":%d}`, raw)).Values[0].Number
		if want := float64(raw*scale+offset) / 1000; got != want {
			t.Fatalf("%d with %+v is %v, want %v", raw, m, got, want)
		}
	}
}

var lists = []struct{ payload, field, list, want string }{
	// telegraf #4943 and #9376, thingsboard-gateway #338
	{`{"timestamp":1700000099000,"values":[{"id":"L.rpm","v":900,"q":true,"t":1700000090000},{"id":"L.c","v":0,"q":false,"t":1700000090000}]}`,
		"values", "name=id,value=v,time=t,quality=q", `values.L.rpm=900@10s !quality:1`},
	// kotori #39
	{`{"readings":[{"ts":1700000090,"c":1},{"ts":1700000080,"c":2},{"c":3}],"battery":9}`,
		"readings", "time=ts", `readings.c=2@20s readings.c=1@10s battery=9 readings.c=3 !list time:0`},
	{`{"1700000090":{"c":1},"1700000080":{"c":2},"battery":9}`, ".", "time=@key", `c=2@20s c=1@10s battery=9`},
	{`{"1700000090":1}`, ".", "time=@key", `status=1@10s`},
	{`{"d":{"c":{"2023-11-14T22:14:00Z":1}}}`, "c", "time=@key", `c=1@1m0s`},
	{`{"c":[[1700000080,1],[1700000090,2]]}`, "c", "value=1,time=0", `c=1@20s c=2@10s`},
	{`{"time":[1700000080,1700000090],"c":[1,2],"site":"a"}`, ".", "time=time", `c=1@20s c=2@10s site="a"@10s`},
	// FUXA #134
	{`[{"address":"M5","value":778,"_ts":1700000090000}]`, ".", "name=address,value=value,time=_ts", `M5=778@10s`},
	{`[{"ts":1700000090,"name":"c","value":1,"unit":"K"},{"ts":1700000090,"value":2}]`,
		".", "name=name,value=value,time=ts,unit=unit", `c=1@10s !list name:1`},
	{`{"probes":[{"sensorId":"a1","c":1,"rh":40}]}`, "probes", "name=sensorId", `probes.a1.c=1 probes.a1.rh=40`},
}

// Each list is reported with a command, and both answers to it end the report.
func TestListsAreGuessedAndSettled(t *testing.T) {
	for _, c := range lists {
		guessed := parseWith(nil, c.payload)
		p := guessed.Problems["list of "+c.field]
		if len(guessed.Problems) != 1 || !p.Guess || !strings.HasSuffix(p.Text, "keepmq type channel meter "+c.field+" --list "+c.list) {
			t.Errorf("%s is reported as %v", c.payload, guessed.Problems)
		}
		l, err := ParseList(c.list)
		require.OK(t, err)
		if got := describe(parseWith(Meanings{c.field: {List: l}}, c.payload)); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.payload, got, c.want)
		}
		kept := parseWith(Meanings{c.field: {List: List{Positions: true}}}, c.payload)
		if len(kept.Problems) > 0 || !slices.Equal(kept.Values, guessed.Values) {
			t.Errorf("%s by position is %s", c.payload, describe(kept))
		}
	}
}

func TestListBesideOtherStatements(t *testing.T) {
	meanings := Meanings{"log": {List: List{Time: "meta.at", Flat: true}}, ".": {List: List{Name: "tag", Value: "v"}}, "c": {Scale: 2}}
	for payload, want := range map[string]string{
		`{"c":1,"log":[{"meta":{"at":1700000090},"c":2}]}`: `c=4@10s c=2`,
		`{"tag":"c","v":3}`:                 `c=6`,
		`{"tag":"c","v":3,"ts":1700000090}`: `c=6@10s`,
		`{"log":[1,2]}`:                     `log[0]=1 log[1]=2`,
	} {
		if got := describe(parseWith(meanings, payload)); got != want {
			t.Errorf("%s:\n got %s\nwant %s", payload, got, want)
		}
	}
}

func TestUnitsInAList(t *testing.T) {
	const payload = `[{"tag":"c","v":21,"u":"°C"},{"tag":"c","v":70,"u":"°F","battery":9}]`
	meanings := Meanings{".": {List: List{Name: "tag", Value: "v", Unit: "u"}}}
	if got := describe(parseWith(meanings, payload)); got != "c=21 c=21.111111111111 c.battery=9" {
		t.Errorf("without a stated unit: %s", got)
	}
	meanings["c"] = &Meaning{SentUnit: "°C"}
	if got := describe(parseWith(meanings, payload)); got != "c=21 c=21.111111111111 c.battery=9" {
		t.Errorf("with a stated unit: %s", got)
	}
	meanings["c"] = &Meaning{SentUnit: "W"}
	if got := describe(parseWith(meanings, payload)); got != "c.battery=9 !other unit:2" {
		t.Errorf("with a unit of another quantity: %s", got)
	}
}

func TestNamesAsKeysKeepTheEventsTime(t *testing.T) {
	meanings := Meanings{".": {List: List{Name: ListKey, Value: "v"}}}
	if got := describe(parseWith(meanings, `{"ts":1700000090,"c":{"v":1}}`)); got != "c=1@10s" {
		t.Errorf("got %s", got)
	}
}

func TestOrdinaryEventsAreNoGuess(t *testing.T) {
	for _, payload := range []string{
		`{"phases":[{"v":230,"a":1},{"v":231,"a":2}],"xy":[[1,2],[3,4]]}`,
		`[{"ts":1700000090,"id":"pump7","c":1},{"ts":1700000091,"id":"pump7","c":2}]`,
		`{"net":"4G","hash":"12ab","version":"1.2.3","up":"0T00:00:09","at":"2023-11-14 10:00","1234567890":1}`,
	} {
		if e := parseWith(nil, payload); len(e.Problems) > 0 {
			t.Errorf("%s: %v", payload, e.Problems)
		}
	}
}

// Devices choose the names in a command that their owner is asked to paste.
func TestGuessQuotesItsCommand(t *testing.T) {
	for payload, want := range map[string]string{
		`{"c":"20.6 °Bx"}`:       `meter c --kind number --unit '°Bx'`,
		`{"a';$(x)":"230 Vac"}`:  `meter 'a'\'';$(x)' --kind number --unit Vac`,
		`{"--reset":["45 pcs"]}`: `--kind number --unit pcs -- meter --reset`,
	} {
		problems := slices.Collect(maps.Values(parseWith(nil, payload).Problems))
		if len(problems) != 1 || !strings.HasSuffix(problems[0].Text, "run: keepmq type channel "+want) {
			t.Errorf("%s: %v", payload, problems)
		}
	}
}

func TestBadMeanings(t *testing.T) {
	for want, m := range map[string]Meaning{
		"kind must":    {Kind: "float"},
		"scale must":   {Scale: math.Inf(1)},
		"offset must":  {Offset: math.NaN()},
		"has no scale": {Kind: KindText, Scale: 2},
		"positive":     {Kind: KindCounter, Scale: -1},
		"missing:":     {Missing: []string{" "}},
		"decimal mark": {DecimalMark: ","},
		"its time":     {List: List{Value: "v"}},
		"same field":   {List: List{Name: "v", Value: "v"}},
		"alone":        {List: List{Name: "v", Positions: true}},
	} {
		if err := m.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", m, err)
		}
	}
}

func FuzzMeanings(f *testing.F) {
	for _, c := range lists {
		f.Add(c.payload, c.field, c.list, 0.1)
	}
	f.Add(`{"c":"1.234,5 kWh"}`, "c", "", 1e-18)
	f.Fuzz(func(t *testing.T, payload, field, list string, scale float64) {
		l, err := ParseList(list)
		m := &Meaning{List: l, Scale: scale, Missing: []string{"999"}}
		if err != nil || m.Check() != nil {
			return
		}
		if again, err := ParseList(l.String()); err != nil || again != l {
			t.Errorf("%+v comes back as %+v, %v", l, again, err)
		}
		for _, v := range parseWith(Meanings{field: m}, payload).Values {
			if err := v.Check(); err != nil {
				t.Error(err)
			}
		}
	})
}
