package delivery

import (
	"encoding/base64"
	"math"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// inputOfRecord returns a Source's record as an Input. A header may have any bytes, but clients close their
// connection at a property with a control character. So a value that is not text becomes a user property in Base64.
func inputOfRecord(r destination.Record) Input {
	in := Input{ID: r.ID, Time: r.Time.UTC(), Key: []byte(r.Key), Payload: r.Payload, QoS: 1}
	in.Topic = strings.ToValidUTF8(r.Topic, "\x00") // it stays invalid in the JSON of the list of failed messages
	p := &in.Properties
	p.CorrelationData = r.CorrelationData
	for _, u := range r.User {
		p.User = append(p.User, textProperty(u.Key, u.Value))
	}
	if isText(r.ContentType) {
		p.ContentType = r.ContentType
	} else {
		p.User = append(p.User, textProperty("content-type", r.ContentType))
	}
	if isText(r.ResponseTopic) {
		p.ResponseTopic = r.ResponseTopic
	} else {
		p.User = append(p.User, textProperty("response-topic", r.ResponseTopic))
	}
	return in
}

func isText(s string) bool { return safetext.IsLine(s, math.MaxInt) }

func textProperty(name, value string) mqtt.UserProperty {
	if !isText(name) {
		name = strconv.QuoteToASCII(name)
	}
	if isText(value) {
		return mqtt.UserProperty{Key: name, Value: value}
	}
	return mqtt.UserProperty{Key: name + "-base64", Value: base64.StdEncoding.EncodeToString([]byte(value))}
}
