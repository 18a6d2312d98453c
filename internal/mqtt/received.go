package mqtt

import (
	"bytes"
	"slices"
	"time"
)

// ReceivedProperty is the user property in which a route tells when a message that it publishes again was first
// received, in RFC 3339. It can be trusted, because the server removes it from whatever a client publishes.
const ReceivedProperty = "keepmq-received"

// mayHaveReceived spares nearly all messages the decoding of their properties.
func (c Carried) mayHaveReceived() bool { return bytes.Contains(c, []byte(ReceivedProperty)) }

// FirstReceived returns the time in ReceivedProperty, if the message has one.
func (c Carried) FirstReceived() (at time.Time, ok bool) {
	if !c.mayHaveReceived() {
		return time.Time{}, false
	}
	properties := c.Properties()
	value, _ := properties.User(ReceivedProperty)
	at, err := time.Parse(time.RFC3339Nano, value)
	return at, err == nil
}

// WithoutReceived returns the properties without ReceivedProperty. It does not change c.
func (c Carried) WithoutReceived() Carried {
	if !c.mayHaveReceived() {
		return c
	}
	properties := c.Properties()
	properties.UserProperties = slices.DeleteFunc(properties.UserProperties, func(u UserProperty) bool { return u.Key == ReceivedProperty })
	return properties.Carried()
}
