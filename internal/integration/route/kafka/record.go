package kafka

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// The headers of a record. A user property keeps its name, unless the name could be mistaken for one of these.
const (
	idHeader              = "keepmq-id"
	routeHeader           = "keepmq-route"
	typeHeader            = "keepmq-device-type"
	deviceHeader          = "keepmq-device"
	topicHeader           = "mqtt-topic"
	qosHeader             = "mqtt-qos"
	retainHeader          = "mqtt-retain"
	responseTopicHeader   = "mqtt-response-topic"
	correlationDataHeader = "mqtt-correlation-data"
	contentTypeHeader     = "content-type"
	userPrefix            = "mqtt-user-"
)

// Upper bounds of the bytes that framing adds to a batch of one record, and to each header.
const (
	recordOverhead = 100
	headerOverhead = 10
)

func isReserved(name string) bool {
	name = strings.ToLower(name)
	return strings.HasPrefix(name, "keepmq-") || strings.HasPrefix(name, "mqtt-") || name == contentTypeHeader
}

// toRecord returns the record for a message of a route.
func toRecord(route string, m *destination.Message) *kgo.Record {
	r := &kgo.Record{Key: []byte(m.Topic), Value: m.Payload, Timestamp: m.Time}
	if m.Device != "" {
		r.Key = []byte(m.Type + ":" + m.Device)
	}
	if r.Value == nil {
		r.Value = []byte{} // null would delete the key from a compacted topic
	}
	add := func(name, value string) {
		if value != "" {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
	}
	add(idHeader, m.ID)
	add(routeHeader, route)
	add(typeHeader, m.Type)
	add(deviceHeader, m.Device)
	add(topicHeader, m.Topic)
	add(qosHeader, strconv.Itoa(int(m.QoS)))
	if m.Retain {
		add(retainHeader, "true")
	}
	add(contentTypeHeader, m.ContentType)
	add(responseTopicHeader, m.ResponseTopic)
	if m.CorrelationData != nil {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: correlationDataHeader, Value: m.CorrelationData})
	}
	for _, property := range m.User {
		name := property.Key
		if isReserved(name) {
			name = userPrefix + name
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: append([]byte{}, property.Value...)})
	}
	return r
}

// size returns an upper bound for the bytes of a batch that has only r, before compression.
func size(r *kgo.Record) int {
	n := recordOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += headerOverhead + len(h.Key) + len(h.Value)
	}
	return n
}

// fromRecord converts a Kafka record for an inbound route.
func fromRecord(r *kgo.Record) destination.Record {
	in := destination.Record{ID: fmt.Sprintf("%s:%d:%d", r.Topic, r.Partition, r.Offset), Key: string(r.Key), Time: r.Timestamp, Payload: r.Value}
	for _, h := range r.Headers {
		value := string(h.Value)
		switch strings.ToLower(h.Key) {
		case topicHeader:
			in.Topic = value
		case contentTypeHeader:
			in.ContentType = value
		case responseTopicHeader:
			in.ResponseTopic = value
		case correlationDataHeader:
			in.CorrelationData = h.Value
		case idHeader, routeHeader, typeHeader, deviceHeader, qosHeader, retainHeader:
			// They describe the message that the record was made of.
		default:
			in.User = append(in.User, mqtt.UserProperty{Key: strings.TrimPrefix(h.Key, userPrefix), Value: value})
		}
	}
	return in
}
