package mapping

import (
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt/decoder"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

func TestDecoders(t *testing.T) {
	original := Watson.WithDecoders(decoder.Spec{"probe": `{"layout":"n:u8","events":["up"]}`}.Set())
	table, err := original.Spec().Table()
	if err != nil || !table.OnlyStandard() || !table.Equal(original) || table.Equal(Watson) {
		t.Fatalf("the table has changed on its way: %+v, %v", table, err)
	}
	raw := []byte("a")
	for levels, want := range map[string]string{"probe/id/1/evt/up": `{"n":97}`, "probe/id/1/evt/log": "a", "probe/id/1/cmd/up": "a", "pump/id/1/evt/up": "a"} {
		name, _ := topic.ParseName("iot-2/type/" + levels + "/fmt/bin")
		var got []byte
		allocations := testing.AllocsPerRun(100, func() { got, err = table.Decode(name, raw, false) })
		if err != nil || string(got) != want || want == "a" && allocations > 0 {
			t.Errorf("%s: %s, %v, with %v allocations", levels, got, err, allocations)
		}
		if got, err := table.Decode(name, nil, true); err != nil || len(got) > 0 {
			t.Errorf("%s: the deletion of a retained message gives %s, %v", levels, got, err)
		}
	}
}
