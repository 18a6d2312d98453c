package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/duration"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

func subCommand(e *env) *cobra.Command {
	var l link
	var count int
	var wait time.Duration
	c := newCommand("sub FILTER…", "Print messages as they arrive, as topic and payload", args(1, 100))
	c.Example = "  keepmq sub 'iot-2/type/+/id/+/evt/+/fmt/+'\n  keepmq sub '#' --json -n 10"
	l.flags(c)
	c.Flags().IntVarP(&count, "count", "n", 0, "stop after this many messages")
	c.Flags().VarP(duration.NewFlag(&wait, 0), "wait", "w", "fail if no message arrives for this long")
	return withRun(c, func(ctx context.Context, filters []string) error {
		if count < 0 || wait < 0 {
			return usage(c, "-n and --wait must not be negative")
		}
		conn, err := e.dial(c, &l)
		if err != nil {
			return err
		}
		defer hangUp(conn)
		var subs []mqtt.Subscription
		for _, f := range filters {
			subs = append(subs, mqtt.Subscription{Filter: f, QoS: l.qos})
		}
		if _, err := conn.Subscribe(ctx, subs...); err != nil {
			return fmt.Errorf("subscribe: %w", err)
		}
		e.note("subscribed; end with Ctrl-C")
		return e.receive(ctx, conn, count, wait)
	})
}

// receive prints messages until there were count of them. Being interrupted is
// the ordinary end of waiting for ever.
func (e *env) receive(ctx context.Context, conn *client.Client, count int, wait time.Duration) error {
	for n := 0; count == 0 || n < count; n++ {
		m, err := next(ctx, conn, wait)
		switch {
		case ctx.Err() != nil && count == 0:
			return nil
		case err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded):
			return hint("is something published there, and may you receive it?", "%d messages arrived, then none for %v", n, wait)
		case err != nil:
			return fmt.Errorf("receive: %w", err)
		}
		if err := e.printMessage(m, time.Now()); err != nil {
			return fmt.Errorf("print message: %w", err)
		}
	}
	return nil
}

func next(ctx context.Context, conn *client.Client, wait time.Duration) (client.Message, error) {
	if wait > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, wait)
		defer cancel()
	}
	return conn.Receive(ctx)
}

// A printed is a message as --json prints it.
type printed struct {
	Time    time.Time `json:"time"` // when it arrived here
	Topic   string    `json:"topic"`
	Payload *string   `json:"payload,omitempty"`        // if it is text
	Base64  []byte    `json:"payload_base64,omitempty"` // if it is not
	QoS     byte      `json:"qos"`
	Retain  bool      `json:"retain"`
}

// printMessage prints one message on one line.
func (e *env) printMessage(m client.Message, at time.Time) error {
	if !e.json {
		_, err := fmt.Fprintln(e.out, safetext.Escape(m.Topic)+" "+safetext.Escape(string(m.Payload)))
		return err
	}
	p := printed{Time: at.UTC(), Topic: m.Topic, QoS: m.QoS, Retain: m.Retain}
	if text := string(m.Payload); utf8.ValidString(text) {
		p.Payload = &text
	} else {
		p.Base64 = m.Payload
	}
	return json.NewEncoder(e.out).Encode(p)
}
