package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// probeID is the id of the probe's device, and probeChannel the only field of its events.
const (
	probeID      = "probe"
	probeChannel = "number"
)

// A probe is one more device of a site. Unlike the sensors around it, it waits for the server's answers.
type probe struct {
	site   *site
	c      *client
	period time.Duration   // of the sensors
	done   <-chan struct{} // closed when the sensors are measured
}

// repeat calls once, with pauses between the calls, until the sensors are measured.
func (p probe) repeat(pause time.Duration, once func() error) error {
	for {
		if err := once(); err != nil {
			return err
		}
		select {
		case <-p.done:
			return nil
		case <-time.After(pause):
		}
	}
}

// A series is a number of messages with QoS 1, of which only window may await their PUBACK.
type series struct{ messages, window int }

// run sends the series again and again, after pauses of a fifth of the period.
func (s series) run(ctx context.Context, p probe, r *Result) error {
	var whole, acks timings
	sent := int64(0)
	err := p.repeat(p.period/5, func() error {
		start := time.Now()
		if err := s.send(p.c, &acks); err != nil {
			return fmt.Errorf("send a series: %w", err)
		}
		whole.add(time.Since(start))
		sent += int64(s.messages)
		return nil
	})
	if err != nil {
		return err
	}
	r.addPercentiles("whole series", p.site.name, &whole)
	r.addPercentiles("PUBACK in a series", p.site.name, &acks)
	return p.site.awaitReadings(ctx, probeChannel, sent)
}

// send sends the series once, and adds to acks how long each message waited.
func (s series) send(c *client, acks *timings) error {
	var sent []time.Time
	for acked := range s.messages {
		for len(sent) < min(acked+s.window, s.messages) {
			sent = append(sent, time.Now())
			payload := fmt.Appendf(nil, `{%q:%d}`, probeChannel, len(sent))
			message := mqtt.Publish{QoS: 1, PacketID: uint16(len(sent)), Topic: []byte(deviceTopic("status")), Payload: payload}
			if _, err := c.stream.Write(message.Append(nil, c.version)); err != nil {
				return err
			}
		}
		h, _, err := c.next()
		if err != nil {
			return err
		}
		if h.Type != mqtt.PUBACK {
			return fmt.Errorf("got %v", h.Type)
		}
		acks.add(time.Since(sent[acked]))
	}
	return nil
}

// sendCommands sends commands to the probe, after pauses of a tenth of the period. The probe replies at once.
func sendCommands(ctx context.Context, p probe, r *Result) error {
	if err := p.c.subscribe("iot-2/cmd/+/fmt/+", 1); err != nil {
		return err
	}
	var delivered, succeeded, replyAcks timings
	err := p.repeat(p.period/10, func() error {
		start := time.Now()
		var both errgroup.Group
		both.Go(func() error {
			if err := p.receiveCommand(); err != nil {
				return fmt.Errorf("receive a command: %w", err)
			}
			received := time.Now()
			delivered.add(received.Sub(start))
			err := p.c.publishAndWait("iot-2/cmd/ping/reply", []byte(`{"ok":true}`))
			replyAcks.add(time.Since(received))
			return err
		})
		both.Go(func() error {
			err := p.commandAndWait(ctx)
			succeeded.add(time.Since(start))
			return err
		})
		return both.Wait()
	})
	if err != nil {
		return err
	}
	r.addPercentiles("command to the device", p.site.name, &delivered)
	r.addPercentiles("command's round trip", p.site.name, &succeeded)
	r.addPercentiles("reply's PUBACK", p.site.name, &replyAcks)
	return nil
}

// receiveCommand waits for a command, and acknowledges it.
func (p probe) receiveCommand() error {
	h, body, err := p.c.next()
	if err != nil {
		return err
	}
	if h.Type != mqtt.PUBLISH {
		return fmt.Errorf("got %v", h.Type)
	}
	var command mqtt.Publish
	if err := command.Decode(h.Flags, body, p.c.version); err != nil {
		return err
	}
	ack := mqtt.Ack{Type: mqtt.PUBACK, PacketID: command.PacketID}
	_, err = p.c.stream.Write(ack.Append(nil, p.c.version))
	return err
}

// commandAndWait sends a command through the API, and asks for its status until it has succeeded.
func (p probe) commandAndWait(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	a, path := p.site.broker.api, "/orgs/"+p.site.org+"/commands"
	var made struct{ Items [1]struct{ ID string } }
	if err := a.post(ctx, path, map[string]any{"name": "ping", "devices": []string{"sensor:" + probeID}}, &made); err != nil {
		return err
	}
	for {
		var command struct{ Status string }
		if err := a.call(ctx, http.MethodGet, path+"/"+made.Items[0].ID, nil, &command); err != nil {
			return err
		}
		if command.Status == "succeeded" {
			return nil
		}
		if err := pause(ctx, 2*time.Millisecond); err != nil {
			return fmt.Errorf("a command is still %s: %w", command.Status, err)
		}
	}
}
