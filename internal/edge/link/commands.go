package link

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// WriteCommand is the name of the command that writes to a machine.
const WriteCommand = "write"

// WriteExpiry is the expiry of a write that the command line or the console sends.
const WriteExpiry = 15 * time.Second

// Limits of an agent's reports about commands.
const (
	MaxReplies  = 10 // in one Answer
	MaxWritable = 200
)

// A Command is a queued command for the agent's own device.
//
// The server sends it only after the agent has answered OpCommands, and measures Left and Age
// in between. The agent counts both from before its answer. So no delay on the way makes a
// command look younger than it is, and the two clocks need not agree.
type Command struct {
	ID      string        `json:"id"`
	Name    string        `json:"name"`
	Payload []byte        `json:"payload"`
	Left    time.Duration `json:"left"` // until it expires
	Age     time.Duration `json:"age"`  // since it was queued
}

// A Reply is an agent's final answer to a Command.
type Reply struct {
	ID      string          `json:"id"`
	Payload json.RawMessage `json:"payload"` // a WriteResult
}

// The outcomes of a write.
const (
	Written  = "written"  // the machine confirmed it, and shows the value
	Refused  = "refused"  // nothing was written
	Mismatch = "mismatch" // the machine confirmed it, and shows another value
	Unknown  = "unknown"  // it may or may not have happened
)

// A WriteResult is the payload of a Reply.
type WriteResult struct {
	Outcome  string          `json:"outcome"`
	Error    string          `json:"error,omitempty"` // unless the outcome is Written
	Point    string          `json:"point,omitempty"`
	Value    json.RawMessage `json:"value,omitempty"`    // as it was read back
	Previous json.RawMessage `json:"previous,omitempty"` // as it was read before
}

// DescribeReply returns a human-readable line about the payload of a Reply, or "" if it is not a WriteResult.
func DescribeReply(payload []byte) string {
	var r WriteResult
	if json.Unmarshal(payload, &r) != nil {
		return ""
	}
	text := r.Error
	switch {
	case r.Outcome == Written && r.Previous != nil:
		text = fmt.Sprintf("%s is now %s; it was %s", r.Point, r.Value, r.Previous)
	case r.Outcome == Written:
		text = fmt.Sprintf("%s is now %s", r.Point, r.Value)
	case r.Outcome == Unknown && r.Value != nil:
		text += fmt.Sprintf("; %s then read %s", r.Point, r.Value)
	}
	return safetext.Line(text, 1200)
}

// WritePayload returns the payload of the command that writes a value as a person has typed it.
func WritePayload(point, value string) ([]byte, error) {
	if point == "" {
		return nil, errs.E(errs.Invalid, "name the point to write to")
	}
	value = strings.TrimSpace(value)
	isNumber := json.Valid([]byte(value)) && strings.ContainsAny(value[:1], "-0123456789")
	if !isNumber && value != "true" && value != "false" {
		return nil, errs.E(errs.Invalid, "the value must be true, false or a number such as 21.5, not %.40q", value)
	}
	return json.Marshal(map[string]any{"point": point, "value": json.RawMessage(value)})
}

// EdgeWriting lists the points that a device lets commands write to. It is also a schema of the REST API.
type EdgeWriting struct {
	Off           string       `json:"off,omitempty" doc:"Why nothing can be written."`
	MaxAgeSeconds int64        `json:"max_age_seconds,omitempty" doc:"The device refuses a command that was queued longer ago."`
	Points        []EdgeOutput `json:"points,omitempty" doc:"At most 200."`
}

// An EdgeOutput is a writable point.
type EdgeOutput struct {
	Name  string `json:"name" doc:"SOURCE.POINT."`
	Type  string `json:"type" doc:"As the machine holds it, such as bool, int16 or float32."`
	Min   string `json:"min,omitempty" doc:"A decimal number; absent for bool."`
	Max   string `json:"max,omitempty"`
	Unit  string `json:"unit,omitempty"`
	Place string `json:"place" doc:"The address, and the register or node."`
}

// Takes describes the values that the point accepts, as in "5 to 30 bar".
func (o EdgeOutput) Takes() string {
	if o.Min == "" {
		return "true or false"
	}
	return strings.TrimSpace(o.Min + " to " + o.Max + " " + o.Unit)
}

func (w *EdgeWriting) clip() {
	w.Off = safetext.Printable(w.Off, 300)
	w.Points = first(w.Points, MaxWritable)
	for i := range w.Points {
		p := &w.Points[i]
		p.Name, p.Place = safetext.Printable(p.Name, 110), safetext.Printable(p.Place, 200)
		for _, text := range []*string{&p.Type, &p.Min, &p.Max, &p.Unit} {
			*text = safetext.Printable(*text, 40)
		}
	}
}
