package main

import (
	"context"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// feed hands one packet to a handler, and returns the types of the packets that it answers with.
func feed(t *testing.T, h handler, v mqtt.Version, packet []byte) (answers []mqtt.Type) {
	t.Helper()
	head, body, _, err := mqtt.Frame(packet, mqtt.MaxPacketSize)
	require.OK(t, err)
	c := &client{version: v}
	require.OK(t, h.handle(c, head, body))
	for rest := c.out; len(rest) > 0; {
		head, _, n, err := mqtt.Frame(rest, mqtt.MaxPacketSize)
		if err != nil || n == 0 {
			t.Fatalf("answered % x: %v", c.out, err)
		}
		answers, rest = append(answers, head.Type), rest[n:]
	}
	return answers
}

// A QoS 2 message is complete with its delivery and PUBCOMP. A duplicate is counted, and does not
// make up for the loss of the next message in its slot.
func TestQoS2(t *testing.T) {
	s := withProperties(fanIn(2))
	s.window = 1
	l := &load{shape: s}
	p, r := newSender(l, nil, 0), newReceiver(l)
	l.senders = []*sender{p}
	ack := func(typ mqtt.Type) []byte { return (&mqtt.Ack{Type: typ, PacketID: 1}).Append(nil, s.version) }
	p.put(1)
	first := slices.Clone(p.packet)
	for i, step := range []struct {
		to      handler
		packet  []byte
		answers []mqtt.Type
		missing int64
	}{
		{p, ack(mqtt.PUBREC), []mqtt.Type{mqtt.PUBREL}, 2},
		{r, first, []mqtt.Type{mqtt.PUBREC}, 1},
		{r, ack(mqtt.PUBREL), []mqtt.Type{mqtt.PUBCOMP}, 1},
		{p, ack(mqtt.PUBCOMP), nil, 0},
	} {
		answers := feed(t, step.to, s.version, step.packet)
		if !slices.Equal(answers, step.answers) || l.missing() != step.missing {
			t.Fatalf("step %d: answered %v, and %d are missing", i, answers, l.missing())
		}
	}
	if r.pub.PacketID != 1 || !slices.Equal(r.pub.Carried, s.properties) {
		t.Errorf("packet %d with the properties %q", r.pub.PacketID, r.pub.Carried)
	}
	p.put(2)
	feed(t, r, s.version, first)
	if l.extra.Load() != 1 || l.missing() != 2 {
		t.Errorf("%d duplicates, %d missing; want 1 and 2", l.extra.Load(), l.missing())
	}
}

func TestDuplicatesFailOnlyUs(t *testing.T) {
	for peer, want := range map[string]bool{keepmq{}.Name(): true, mosquitto{}.Name(): false} {
		var r Result
		r.noteDuplicates(peer, round{extra: 1})
		if r.Failed != want {
			t.Errorf("%s: failed is %v", peer, r.Failed)
		}
	}
}

// A peer that lacks a feature is noted and left out.
func TestLackingFeature(t *testing.T) {
	b := &bench{peers: []Peer{relay{}}, rounds: 1}
	var r Result
	require.OK(t, withFeature(featureWebSocket, fanIn(1))(context.Background(), b, &r))
	if r.Failed || len(r.Measures) > 0 || !slices.Equal(r.Notes, []string{"floor has no WebSocket"}) {
		t.Errorf("got %+v", r)
	}
}
