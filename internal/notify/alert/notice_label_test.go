package alert

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/rbac"
)

func TestAlarmLetterHasLabels(t *testing.T) {
	n := &AlarmNotice{Rule: "Warm", Device: "fridge:a", Channel: "c", Value: "8.04", Label: "Temperature", Unit: "°C"}
	p := payload{Data: data{Alarm: n}}
	says := func(want string) {
		t.Helper()
		if letter := fmt.Sprint(p.alarmLetter("Plant")); !strings.Contains(letter, want) {
			t.Errorf("%q is not in %q", want, letter)
		}
	}
	says("Warm on fridge:a, Temperature 8.04 °C")
	says("{Reading 8.04 °C}")
	says("{Device fridge:a}")
	n.Device, n.StateName = "fridge:evil.example", "thawing"
	says("{Device fridge:\u2060evil.\u2060example}")
	says("{Reading thawing}")
	p.Data.redact(rbac.Of(rbac.EventReceive))
	if n.StateName != "" {
		t.Error("the name of a state gives a withheld reading away")
	}
}
