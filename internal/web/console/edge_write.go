package console

import (
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/edge/hub"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// latestWrites is how many of a device's latest commands its edge page looks at.
const latestWrites = 5

// edgeWrites is the part of an edge device's page that writes to machines.
type edgeWrites struct {
	Points []link.EdgeOutput
	Form   []input
	Latest []edgeWrite
	Open   bool // a result is awaited
}

// ExpirySeconds returns when a write from the form expires.
func (edgeWrites) ExpirySeconds() int { return int(link.WriteExpiry / time.Second) }

type edgeWrite struct{ commandRow }

// What returns the point and the value that were asked for.
func (w edgeWrite) What() string {
	var fields struct {
		Point string
		Value json.RawMessage
	}
	if json.Unmarshal(w.Payload, &fields) != nil {
		return w.Brief(w.Payload)
	}
	return w.Brief(append([]byte(fields.Point+" = "), fields.Value...))
}

// Outcome returns the command's status. It does not say "failed" for a write that may have happened.
func (w edgeWrite) Outcome() string {
	if w.Doubt == command.Unknown {
		return link.Unknown
	}
	return string(w.Status)
}

// Badge does not show a write as good before the machine has confirmed it.
func (w edgeWrite) Badge() string {
	if w.Status == command.Delivered {
		return "wait"
	}
	return w.commandRow.Badge()
}

// Result returns what the agent replied, or else the reason for the status.
func (w edgeWrite) Result() string {
	if text := link.DescribeReply(w.Reply); text != "" {
		return text
	}
	return w.Reason
}

func edgeDeviceName(name string) records.DeviceName {
	typ, id, _ := strings.Cut(name, ":")
	return records.DeviceName{Type: typ, ID: id}
}

func (s *server) readEdgeWrites(r *http.Request, actor iam.Actor, f frame, d hub.EdgeDevice) (edgeWrites, error) {
	if d.Writing == nil || len(d.Writing.Points) == 0 {
		return edgeWrites{}, nil
	}
	choices := []choice{{}} // no point is written just because it came first in a list
	for _, p := range d.Writing.Points {
		choices = append(choices, choice{p.Name, p.Name + " (" + p.Takes() + ")"})
	}
	w := edgeWrites{Points: d.Writing.Points, Form: []input{
		{Name: "point", Label: "Point", Choices: choices, Value: r.PostFormValue("point")},
		{Name: "value", Label: "Value", Max: 40, Value: r.PostFormValue("value")},
	}}
	all, _, err := s.Commands.List(r.Context(), actor, f.Org.ID, edgeDeviceName(d.Device), iam.Page{Limit: latestWrites})
	if code := errs.CodeOf(err); code == errs.Denied || code == errs.NotFound { // the right to see commands may cover only other devices
		return w, nil
	}
	name := s.namer(r.Context(), actor, f)
	for _, c := range all {
		if c.Name != link.WriteCommand {
			continue
		}
		w.Latest = append(w.Latest, edgeWrite{commandRow{c, name.principal(c.Sender)}})
		awaited := c.Status == command.Queued || c.Status == command.Delivered
		w.Open = w.Open || awaited && time.Since(c.Created) < 2*time.Minute
	}
	return w, err
}

func (s *server) writeToMachine(r *http.Request, actor iam.Actor, org auth.OrgID, device string) error {
	payload, err := link.WritePayload(posted(r, "point"), posted(r, "value"))
	if err != nil {
		return err
	}
	request := command.Request{Devices: []records.DeviceName{edgeDeviceName(device)}, Name: link.WriteCommand, Payload: payload, TTL: link.WriteExpiry}
	_, err = s.Commands.Send(r.Context(), actor, org, request)
	return err
}
