package deflate

import (
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

func publish(payload []byte) []byte {
	return (&mqtt.Publish{Topic: []byte("iot-2/evt/meter/fmt/json"), QoS: 2, PacketID: 7, Payload: payload}).Append(nil, mqtt.V5)
}

// envelopeOf returns the body of an envelope, compressed by the standard library.
func envelopeOf(run []byte) []byte {
	body := bytes.NewBufferString(envelopeHeader)
	w, _ := flate.NewWriter(body, flate.DefaultCompression)
	_, _ = w.Write(run)
	_ = w.Close()
	return body.Bytes()
}

func randomPackets(seed *rand.ChaCha8, maxPacket int) (packets []byte) {
	random := rand.New(seed) //nolint:gosec // it must be repeatable
	for range random.IntN(30) {
		switch random.IntN(20) {
		case 0:
			packets = (&mqtt.Pingreq{}).Append(packets, mqtt.V5)
		case 1:
			noise := make([]byte, maxPacket-33-random.IntN(2)*random.IntN(maxPacket-33))
			_, _ = seed.Read(noise)
			packets = append(packets, publish(noise)...)
		default:
			packets = append(packets, publish(fmt.Appendf(nil, `{"volts":%f}`, random.Float64()))...)
		}
	}
	return packets
}

// Both the Unpacker and a reader that follows the package's description get back what was packed.
func TestRoundTrip(t *testing.T) {
	for _, maxPacket := range []uint32{300, 100_000} {
		seed := rand.NewChaCha8([32]byte{})
		var packer Packer
		var unpacker Unpacker
		var runs []byte
		for range 100 {
			sent := randomPackets(seed, int(maxPacket))
			var got []byte
			for wire := packer.Pack(sent, maxPacket); len(wire) > 0; {
				h, body, size, err := mqtt.Frame(wire, maxPacket)
				if err != nil || size == 0 {
					t.Fatalf("size %d: %v", size, err)
				}
				packets := wire[:size]
				if IsEnvelope(h, body) {
					packets = inflateTwice(t, &unpacker, body, runs[max(len(runs)-4096, 0):])
					runs = append(runs, packets...)
				}
				got, wire = append(got, packets...), wire[size:]
			}
			if !bytes.Equal(got, sent) {
				t.Fatal("the packets have changed")
			}
		}
		if len(runs) == 0 {
			t.Error("nothing was compressed")
		}
	}
}

func inflateTwice(t *testing.T, u *Unpacker, envelope, dictionary []byte) []byte {
	t.Helper()
	run, err := io.ReadAll(flate.NewReaderDict(bytes.NewReader(envelope[len(envelopeHeader):]), dictionary))
	require.OK(t, err)
	rest := run
	err = u.Unpack(envelope, mqtt.MaxPacketSize, func(h mqtt.Header, body []byte) error {
		if !bytes.HasSuffix(rest[:h.Size()], body) {
			return errors.New("a packet differs")
		}
		rest = rest[h.Size():]
		return nil
	})
	if err != nil || len(rest) > 0 {
		t.Fatalf("%d bytes are left: %v", len(rest), err)
	}
	return run
}

func TestBadEnvelopes(t *testing.T) {
	good := publish([]byte("1"))
	for name, envelope := range map[string][]byte{
		"empty":           envelopeOf(nil),
		"not DEFLATE":     []byte(envelopeHeader + "\xff\xff"),
		"cut off":         envelopeOf(good)[:20],
		"half a packet":   envelopeOf(good[:9]),
		"another type":    envelopeOf((&mqtt.Pingreq{}).Append(nil, mqtt.V5)),
		"nested":          envelopeOf(new(Packer).Pack(good, 1000)),
		"a bomb":          envelopeOf(bytes.Repeat(good, 100_000)),
		"padded":          slices.Concat(envelopeOf(good), make([]byte, 2*maxGrowth)),
		"above the limit": envelopeOf(publish(make([]byte, 1000))),
	} {
		err := new(Unpacker).Unpack(envelope, 1000, func(mqtt.Header, []byte) error {
			t.Errorf("%s: a packet is served", name)
			return nil
		})
		if err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(envelopeOf(publish([]byte("1")))[len(envelopeHeader):])
	f.Fuzz(func(t *testing.T, stream []byte) {
		var u Unpacker
		served := 0
		_ = u.Unpack(append([]byte(envelopeHeader), stream...), 1000, func(h mqtt.Header, _ []byte) error {
			served += h.Size()
			if h.Type != mqtt.PUBLISH || h.Size() > 1000 || served > maxRun || len(u.dictionary) > dictionarySize {
				t.Errorf("%+v after %d bytes", h, served)
			}
			return nil
		})
	})
}
