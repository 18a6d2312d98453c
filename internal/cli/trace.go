package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/duration"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

func traceCommand(e *env) *cobra.Command {
	var t tracing
	var last time.Duration
	c := newCommand("trace", "Trace the packets and access decisions of chosen clients", args(0, 0))
	c.Long = "Trace the packets and access decisions of clients that match all the given filters. The\n" +
		"trace stops with Ctrl-C or after --expires, and is recorded in the audit log."
	c.Example = "  keepmq trace --who device:sensor:s1\n" +
		"  keepmq trace --address 10.1.0.0/16 --expires 10m\n" +
		"  keepmq trace --topic 'iot-2/type/+/id/+/evt/alarm/fmt/+' --payloads --json"
	f := c.Flags()
	f.StringVar(&t.Client, "client", "", "the client with this identifier")
	f.StringVar(&t.Who, "who", "", "device:TYPE:ID, application:KEY or user:NAME")
	f.StringVar(&t.Address, "address", "", "clients from this address, or a network such as 10.0.0.0/8")
	f.StringVar(&t.Topic, "topic", "", "only topics that match this filter")
	f.BoolVar(&t.Payloads, "payloads", false, "show payloads too; this requires the permission trace:payload")
	f.Var(duration.NewFlag(&last, 5*time.Minute), "expires", "how long, in whole minutes up to 30m")
	f.IntVarP(&t.count, "count", "n", 0, "stop after this many lines; 0: no limit")
	return withRun(c, func(ctx context.Context, _ []string) error {
		t.Minutes = int64((last + time.Minute - 1) / time.Minute)
		if t.Client+t.Who+t.Address+t.Topic == "" {
			return usage(c, "choose what to trace: --client, --who, --address or --topic")
		}
		if t.Minutes < 1 || t.count < 0 {
			return usage(c, "--expires must be at least 1m, and --count not negative")
		}
		return t.run(ctx, e)
	})
}

// A tracing is a trace as it is asked for, and how it is printed.
type tracing struct {
	client.TraceChoice
	count int
}

func (t *tracing) run(ctx context.Context, e *env) (err error) {
	r, err := e.inOrg(ctx)
	if err != nil {
		return err
	}
	started, err := r.api().CreateTrace(ctx, r.org, t.TraceChoice)
	if err != nil {
		return err
	}
	defer func() {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		if ended := r.api().EndTrace(last, r.org, started.ID); err == nil {
			err = ended
		}
	}()
	e.note("tracing for %d minutes; end with Ctrl-C", t.Minutes)
	lines := &traced{e: e, left: t.count, known: map[int64]bool{}}
	err = r.download(lines, nil, func(api *client.Client) (io.ReadCloser, error) {
		return api.ReadTrace(ctx, r.org, started.ID, client.ReadTraceQuery{})
	})
	if ctx.Err() != nil || errors.Is(err, errEnough) {
		return nil
	}
	return err
}

var errEnough = errors.New("enough was printed")

// A traced prints the lines of a trace as they come.
type traced struct {
	e     *env
	left  int // lines to be printed still; 0: all
	part  []byte
	known map[int64]bool // connections that were introduced
	last  int64
}

// Write implements io.Writer.
func (t *traced) Write(p []byte) (int, error) {
	t.part = append(t.part, p...)
	for {
		line, rest, whole := bytes.Cut(t.part, []byte("\n"))
		if !whole {
			return len(p), nil
		}
		if err := t.print(line); err != nil {
			return 0, err
		}
		t.part = rest
		if t.left--; t.left == 0 {
			return 0, errEnough
		}
	}
}

func (t *traced) print(line []byte) error {
	if t.e.json {
		_, err := fmt.Fprintf(t.e.out, "%s\n", line)
		return err
	}
	var x client.TraceEvent
	if err := json.Unmarshal(line, &x); err != nil {
		return fmt.Errorf("the server's answer is not a trace: %w", err)
	}
	if missed := x.Number - t.last - 1; missed > 0 {
		t.e.note("%d events were dropped", missed)
	}
	t.last = x.Number
	if !t.known[x.Connection] {
		t.known[x.Connection] = true
		who := x.Who
		if who == "" {
			who = "somebody"
		}
		if _, err := fmt.Fprintf(t.e.out, "#%d is %s with client identifier %s from %s\n", x.Connection, safetext.Escape(who), safetext.Escape(x.Client), x.Address); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(t.e.out, "%s #%d %-8s %s\n", x.Time.Local().Format("15:04:05.000"), x.Connection, x.Kind, safetext.Escape(traceWords(x)))
	return err
}

// traceWords says in one line what has happened.
func traceWords(x client.TraceEvent) string {
	var b strings.Builder
	b.WriteString(x.What)
	if x.Kind == "decided" {
		switch {
		case x.Refused:
			b.WriteString(" refused")
		case x.Rule != "":
			b.WriteString(" allowed")
		}
	}
	if x.Topic != "" {
		b.WriteString(" " + x.Topic)
	}
	var more []string
	for _, f := range x.Facts {
		if f.Value == "yes" {
			more = append(more, f.Name)
		} else {
			more = append(more, f.Name+" "+f.Value)
		}
	}
	if x.Size > 0 {
		more = append(more, fmt.Sprintf("%d bytes", x.Size))
	}
	if x.Rule != "" {
		more = append(more, "by the rule: "+x.Rule)
	}
	if len(more) > 0 {
		b.WriteString(" (" + strings.Join(more, ", ") + ")")
	}
	if x.Reason != "" {
		b.WriteString(": " + x.Reason)
	}
	if p := x.Payload; p.Shown {
		b.WriteString(" " + string(p.Bytes))
		if int64(len(p.Bytes)) < p.Size {
			b.WriteString("…")
		}
	}
	return b.String()
}
