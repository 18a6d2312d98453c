package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/edge/plant"
)

const (
	// commandWithin is how long the server may take to send a command that it has announced.
	commandWithin = 30 * time.Second
	maxCommandID  = 64   // bytes
	maxReason     = 1000 // bytes
)

// commands carries out the server's commands, one after the other.
type commands struct {
	journal  *journal
	writable *writableFile
	write    func(context.Context, plant.Write) plant.Result
	log      *slog.Logger

	offers chan offer
}

// An offer is a stream on which the server has a command.
type offer struct {
	stream net.Conn
	linked func() bool   // whether its link is still open
	taken  chan struct{} // closed when the stream is no longer needed
}

// A job is a command that is in the journal.
type job struct {
	link.Command
	asked  time.Time // Left and Age count from here
	linked func() bool
}

func newCommands(j *journal, writable *writableFile, write func(context.Context, plant.Write) plant.Result, log *slog.Logger) *commands {
	return &commands{journal: j, writable: writable, write: write, log: log, offers: make(chan offer)}
}

// receive serves link.OpCommands. ctx ends with the link.
func (c *commands) receive(ctx context.Context, stream net.Conn) {
	o := offer{stream: stream, linked: func() bool { return ctx.Err() == nil }, taken: make(chan struct{})}
	select {
	case c.offers <- o:
		<-o.taken
	case <-ctx.Done():
	}
}

// run takes commands until ctx ends.
func (c *commands) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case o := <-c.offers:
			j := c.take(o)
			close(o.taken)
			if j != nil {
				c.finish(j, c.execute(ctx, j))
			}
		}
	}
}

// take asks for a command, puts it into the journal, and acknowledges it. It returns nil if there is nothing to carry out.
func (c *commands) take(o offer) *job {
	if !c.journal.makeRoom() { // the command stays queued until the server has stored some replies
		return nil
	}
	j := &job{asked: time.Now(), linked: o.linked}
	_ = o.stream.SetDeadline(j.asked.Add(commandWithin)) // a link's streams have deadlines
	if link.Write(o.stream, link.Answer{}) != nil || link.Read(o.stream, &j.Command) != nil || j.ID == "" || len(j.ID) > maxCommandID {
		return nil
	}
	defer func() { _ = link.Write(o.stream, link.Answer{}) }() // or the server sends it again
	if c.journal.repeat(j.ID) {
		return nil
	}
	// Commit point: from here on, the command is never carried out by another delivery or process.
	err := c.journal.begin(j.ID, encodeResult(unknown(errors.New("the agent crashed or lost power while it had the command"))))
	switch {
	case !c.journal.lostAt.IsZero() && j.age() >= time.Since(c.journal.lostAt):
		c.finish(j, unknown(errors.New("the agent's journal was damaged or is new, so the command may have been carried out before")))
	case err != nil:
		c.finish(j, refusedWrite(fmt.Errorf("the agent cannot record the command on its disk: %w", err)))
	default:
		return j
	}
	return nil
}

func (c *commands) finish(j *job, result link.WriteResult) {
	reply := encodeResult(result)
	if err := c.journal.finish(j.ID, reply); err != nil {
		c.log.Error("the reply to a command cannot be kept on disk", "id", j.ID, "err", err)
	}
	c.log.Info("command ended", "id", j.ID, "payload", safetext.Line(string(j.Payload), 200), "reply", string(reply))
}

// execute checks a command, and writes its value.
func (c *commands) execute(ctx context.Context, j *job) link.WriteResult {
	if j.Name != link.WriteCommand {
		return refusedWrite(fmt.Errorf("the edge agent has only the command %s, not %.64q", link.WriteCommand, j.Name))
	}
	list, err := c.writable.load()
	if err != nil {
		return refusedWrite(err)
	}
	name, value, err := parseWrite(j.Payload, j.ID)
	if err != nil {
		return refusedWrite(err)
	}
	output := list.Find(name)
	if output == nil {
		return refusedWrite(fmt.Errorf("the device does not list %.110q as writable; keepmq edge status shows what it does", name))
	}
	raw, err := output.Raw(value)
	if err != nil {
		return refusedWrite(err)
	}
	permit := plan.Permit{
		Deadline: j.asked.Add(min(j.Left, list.MaxAge-j.Age)),
		Check:    func() error { return c.check(j, list) },
	}
	if err := permit.Check(); err != nil {
		return refusedWrite(err)
	}
	return describeResult(output, c.write(ctx, plant.Write{Output: output, Raw: raw, Permit: permit, Settle: list.Settle}))
}

// check returns an error if a command that was checked against a list may no longer be written.
func (c *commands) check(j *job, list *plan.Writable) error {
	current, err := c.writable.load() // first, because a disk can be slow
	switch {
	case err != nil:
		return err
	case current != list:
		return errors.New("the list of writable points changed while the command waited")
	case !j.linked(): // the device's certificate may have been revoked
		return errors.New("the agent lost the server while the command waited")
	case j.elapsed() >= j.Left:
		return errors.New("the command expired before it could be written")
	case j.age() >= list.MaxAge:
		return fmt.Errorf("the command is %v old, and the device's max_age is %v", j.age().Round(time.Second), list.MaxAge)
	}
	return nil
}

// elapsed returns the time since the agent asked for the command. The monotonic clock stands still
// while a computer is suspended, and the wall clock can be set back, so the longer time counts.
func (j *job) elapsed() time.Duration {
	return max(time.Since(j.asked), time.Since(j.asked.Round(0)))
}

func (j *job) age() time.Duration { return j.Age + j.elapsed() }

func refusedWrite(why error) link.WriteResult {
	return link.WriteResult{Outcome: link.Refused, Error: "nothing was written: " + why.Error()}
}

func unknown(why error) link.WriteResult {
	return link.WriteResult{Outcome: link.Unknown, Error: "the outcome is unknown, and the write is not repeated: " + why.Error()}
}

func describeResult(o *plan.Output, r plant.Result) link.WriteResult {
	result := link.WriteResult{Outcome: r.Outcome}
	switch r.Outcome {
	case link.Refused:
		result = refusedWrite(r.Err)
	case link.Unknown:
		result = unknown(r.Err)
	case link.Mismatch:
		result.Error = r.Err.Error()
	}
	result.Point, result.Value, result.Previous = o.Name, showValue(o, r.Value), showValue(o, r.Previous)
	return result
}

// showValue returns a raw value as JSON, in which NaN and the infinities are strings.
func showValue(o *plan.Output, raw any) json.RawMessage {
	if raw == nil {
		return nil
	}
	text := o.Show(raw)
	if !json.Valid([]byte(text)) {
		text = strconv.Quote(text)
	}
	return json.RawMessage(text)
}

func encodeResult(r link.WriteResult) json.RawMessage {
	r.Error = safetext.Ellipsis(r.Error, maxReason)
	b, err := json.Marshal(r)
	if err != nil {
		return json.RawMessage(`{"outcome":"unknown","error":"the outcome is unknown: it cannot be encoded"}`)
	}
	return b
}
