package alert

import "testing"

func TestStormWording(t *testing.T) {
	x := Storm{Alert: "id", Rule: "Too warm", Condition: "celsius above 8", Severity: High, Count: 48211}
	for news, want := range map[string]string{typeOpened: "KeepMQ alarm: ", typeResolved: "KeepMQ alarm cleared: "} {
		letter := payload{Type: news, Data: x.alert("ours00", news).data()}.alarmLetter("Ours")
		if letter.Subject != want+"Too warm, 48211 alarms" || letter.Link != "/alarms?org=ours00" || letter.After != nil {
			t.Errorf("%s: %+v", news, letter)
		}
	}
}
