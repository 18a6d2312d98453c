package delivery

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// Mosquitto's clients disconnect at a control character in a property, and would get the message again for ever.
func TestHeadersThatAreNotText(t *testing.T) {
	in := inputOfRecord(destination.Record{Key: "k", Topic: "a\xff", Properties: destination.Properties{
		ContentType: "\n", ResponseTopic: "answers",
		User: []mqtt.UserProperty{{Key: "plain", Value: "größer"}, {Key: "trace", Value: "\x01"}, {Key: "\xff", Value: "\xff"}},
	}})
	want := destination.Properties{ResponseTopic: "answers", User: []mqtt.UserProperty{
		{Key: "plain", Value: "größer"}, {Key: "trace-base64", Value: "AQ=="},
		{Key: `"\xff"-base64`, Value: "/w=="}, {Key: "content-type-base64", Value: "Cg=="},
	}}
	if !reflect.DeepEqual(in.Properties, want) {
		t.Errorf("got %+v", in.Properties)
	}

	text, err := json.Marshal(in)
	require.OK(t, err)
	var retried Input
	if err := json.Unmarshal(text, &retried); err != nil || !reflect.DeepEqual(retried, in) {
		t.Errorf("a retry gets %+v, %v", retried, err)
	}
}
