package mqtt

import (
	"bytes"
	"testing"
	"time"
)

func TestReceivedProperty(t *testing.T) {
	t.Parallel()
	at := time.Date(2027, 1, 4, 9, 0, 0, 1_000_002, time.UTC)
	stated := UserProperty{Key: ReceivedProperty, Value: at.Format(time.RFC3339Nano)}
	others := Properties{PayloadFormat: Some[byte](1), ContentType: Some(ReceivedProperty), UserProperties: []UserProperty{{Key: "k", Value: "1"}}}
	all := others
	all.UserProperties = []UserProperty{stated, others.UserProperties[0], stated}

	if got, ok := all.Carried().FirstReceived(); !ok || !got.Equal(at) {
		t.Errorf("got %v, want %v", got, at)
	}
	if got, ok := others.Carried().FirstReceived(); ok {
		t.Errorf("without the property, got %v", got)
	}
	if got := all.Carried().WithoutReceived(); !bytes.Equal(got, others.Carried()) {
		t.Errorf("left are %+v", got.Properties())
	}
}
