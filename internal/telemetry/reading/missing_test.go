package reading

import (
	"testing"
	"time"
)

func TestMissingAsDataSheetsWriteIt(t *testing.T) {
	for _, x := range []struct {
		missing, sent string
		matches       bool
	}{
		{"0x7FFF", "32767", true}, {"7FFFh", "32767", true}, {"7fff", "32767", true}, {"0x7FFF", `"7fff"`, true}, {"0x7FFF", "32766", false},
		{"0x8000", "-32768", true}, {"0x8000", "32768", true}, {"0xFFFF", "-1", true}, {"0x00FF", "-1", false}, {"8000", "32768", false},
		{"327.67", "32767", true}, {"327", "32700", false}, {"1e30", "7728", false}, {"n/a", `"N/A"`, true},
	} {
		meanings := Meanings{"probe": {Scale: 0.01, Missing: []string{x.missing}}}
		e := ParseEvent(Message{Payload: []byte(`{"probe": ` + x.sent + "}"), Meanings: meanings, Arrived: time.Now()})
		if (len(e.Failed) == 1) != x.matches || len(e.Values)+len(e.Failed) != 1 || len(e.Problems) > 0 {
			t.Errorf("%s for %s: %+v", x.sent, x.missing, e)
		}
	}
}

// layout has the text firmware, and the signed probe of 12 bits.
type layout struct{}

func (layout) IsText(path string) bool            { return path == "firmware" }
func (layout) SignedBits(path string) (int, bool) { return 12, path == "probe" }

func TestMissingHasTheWidthOfItsField(t *testing.T) {
	for missing, want := range map[string]string{"0x800": "-2048", "0xFFF": "-1", "0xFF": "255", "0xFFFF": ""} {
		for _, sent := range []string{"-2048", "-1", "255"} {
			e := ParseEvent(Message{Payload: []byte(`{"probe": ` + sent + "}"), Meanings: Meanings{"probe": {Missing: []string{missing}}}, Decoder: layout{}})
			if (len(e.Failed) == 1) != (sent == want) {
				t.Errorf("%s for %s: %+v", sent, missing, e)
			}
		}
	}
}

func TestDecodersFields(t *testing.T) {
	m := Message{Payload: []byte(`{"firmware": "2.10", "rssi": "-90", "time": 35}`), Arrived: time.Now()}
	m.Decoder = layout{}
	e := ParseEvent(m)
	if len(e.Values) != 3 || e.Values[0].Text != "2.10" || e.Values[1].Number != -90 || e.Values[2].Number != 35 || len(e.Problems) > 0 {
		t.Errorf("%+v", e)
	}
}
