// Package deflate compresses the PUBLISH packets that a client sends. It is an extension of MQTT 5
// that the edge agent uses, because its readings differ from each other in only a few digits.
//
// A client asks with the user property [Property] in CONNECT, and the server agrees by repeating it
// in CONNACK. The client may then replace a run of whole PUBLISH packets by an envelope: a PUBLISH
// to $deflate with QoS 0 and no properties, whose payload is the run as one DEFLATE stream (RFC 1951).
// The stream's preset dictionary is the last 4 KiB of the connection's earlier runs. The server
// treats the packets as if they had come one by one, so rights, limits and QoS apply to each.
package deflate

import (
	"bytes"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/flate"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// Property is the user property with which both sides agree on envelopes.
const Property = "keepmq-deflate"

const (
	topic = "$deflate"
	// envelopeHeader begins the body of an envelope: the topic with its length, and no properties.
	envelopeHeader = "\x00\x08" + topic + "\x00"
	maxRun         = 64 << 10
	maxGrowth      = 1 << 10
	dictionarySize = 4 << 10
	level          = 8 // levels below 7 do not search the dictionary for short inputs
)

// extend returns the dictionary that follows a run.
func extend(dictionary, run []byte) []byte {
	run = run[max(len(run)-dictionarySize, 0):]
	dictionary = dictionary[max(len(dictionary)+len(run)-dictionarySize, 0):]
	return slices.Concat(dictionary, run)
}

// A Packer makes the envelopes of one connection. The zero value is ready for use.
type Packer struct {
	dictionary []byte
	writer     *flate.Writer
}

// Pack returns encoded packets, with envelopes in place of PUBLISH packets. No envelope is larger than maxPacket.
func (p *Packer) Pack(packets []byte, maxPacket uint32) []byte {
	limit := int(min(maxRun, maxPacket))
	var out []byte
	run := 0 // packets[:run] are PUBLISH packets that fit into one envelope
	for {
		h, _, size, err := mqtt.Frame(packets[run:], mqtt.MaxPacketSize)
		switch {
		case h.Type == mqtt.PUBLISH && size > 0 && run+size <= limit:
			run += size
		case run > 0:
			out = append(out, p.packRun(packets[:run], limit)...)
			packets, run = packets[run:], 0
		case size == 0 || err != nil:
			return append(out, packets...)
		default:
			out = append(out, packets[:size]...)
			packets = packets[size:]
		}
	}
}

// packRun returns the envelope of a run, or the run itself if the envelope would exceed limit.
// An envelope that saves no bytes is still sent, because it fills the dictionary.
func (p *Packer) packRun(run []byte, limit int) []byte {
	var stream bytes.Buffer
	if p.writer == nil {
		p.writer, _ = flate.NewWriter(&stream, level) // the level is valid
	}
	p.writer.ResetDict(&stream, p.dictionary)
	_, _ = p.writer.Write(run) // a Buffer does not fail
	_ = p.writer.Close()
	envelope := (&mqtt.Publish{Topic: []byte(topic), Payload: stream.Bytes()}).Append(nil, mqtt.V5)
	if len(envelope) > min(limit, len(run)+maxGrowth) {
		return run
	}
	p.dictionary = extend(p.dictionary, run)
	return envelope
}

// An Unpacker opens the envelopes of one connection. The zero value is ready for use.
type Unpacker struct {
	dictionary []byte
}

// IsEnvelope reports whether a packet is an envelope.
func IsEnvelope(h mqtt.Header, body []byte) bool {
	return h.Type == mqtt.PUBLISH && h.Flags == 0 && bytes.HasPrefix(body, []byte(envelopeHeader))
}

var readers = sync.Pool{New: func() any { return flate.NewReader(bytes.NewReader(nil)) }}

var errEnvelope = &mqtt.Error{Code: mqtt.MalformedPacket, Msg: topic + ": the payload must inflate to whole PUBLISH packets, of at most 64 KiB together"}

// Unpack calls serve for each packet in the body of an envelope, until that fails.
// A packet that is larger than maxPacket is [mqtt.ErrTooLarge].
func (u *Unpacker) Unpack(envelope []byte, maxPacket uint32, serve func(mqtt.Header, []byte) error) error {
	run, err := u.inflate(envelope[len(envelopeHeader):])
	// Rate limits count the run, so an envelope must not be much larger than that.
	if err != nil || len(run) == 0 || len(run) > maxRun || len(envelope) > len(run)+maxGrowth {
		return errEnvelope
	}
	u.dictionary = extend(u.dictionary, run)
	for len(run) > 0 {
		h, body, size, err := mqtt.Frame(run, maxPacket)
		if err != nil {
			return err
		}
		if size == 0 || h.Type != mqtt.PUBLISH || IsEnvelope(h, body) {
			return errEnvelope
		}
		if err := serve(h, body); err != nil {
			return err
		}
		run = run[size:]
	}
	return nil
}

// inflate returns at most one byte more than a run may have.
func (u *Unpacker) inflate(stream []byte) ([]byte, error) {
	r := readers.Get().(io.Reader)
	defer readers.Put(r)
	if err := r.(flate.Resetter).Reset(bytes.NewReader(stream), u.dictionary); err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(r, maxRun+1))
}
