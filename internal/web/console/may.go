package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// An answered is a question whether somebody may do something, with its answer: part
// "answer".
type answered struct {
	About  string // what it is for, in words; empty: somebody has asked
	Action string
	Topic  string
	Client string
	verify.Explanation
	Wrong string // why there is no answer
}

// ask answers whether who may do what, and says by which rule.
func (s *server) ask(r *http.Request, actor iam.Actor, who auth.Principal, x answered) (answered, error) {
	q := verify.Question{Org: who.Org, Who: who, Client: x.Client, Topic: x.Topic}
	for _, a := range []auth.Action{auth.Publish, auth.Subscribe, auth.Receive} {
		if a.String() == x.Action {
			q.Action = a
		}
	}
	if q.Action.String() != x.Action {
		return x, errs.E(errs.Invalid, "ask whether it may publish, subscribe or receive")
	}
	asked := x.Topic
	e, err := s.registry.Verifier.Explain(r.Context(), actor, q)
	if c := errs.CodeOf(err); err != nil && (c == errs.Invalid || c == errs.Denied || c == errs.NotFound) {
		x.Wrong = errs.Message(err)
		return x, nil
	}
	x.Explanation = e
	if x.Explanation.Topic == asked {
		x.Explanation.Topic = ""
	}
	return x, err
}

// asked reads a question from the request: nil: none was asked.
func asked(r *http.Request) *answered {
	q := r.URL.Query()
	if q.Get("topic") == "" {
		return nil
	}
	return &answered{Action: q.Get("action"), Topic: q.Get("topic"), Client: q.Get("client")}
}

// answer answers what the request asks about somebody; nil: it asks nothing.
func (s *server) answer(r *http.Request, actor iam.Actor, who auth.Principal) (*answered, error) {
	x := asked(r)
	if x == nil {
		return nil, nil
	}
	answer, err := s.ask(r, actor, who, *x)
	return &answer, err
}

// askForm is the fields with which a question is asked.
func askForm(x *answered) []input {
	if x == nil {
		x = &answered{Action: "publish"}
	}
	return []input{
		{Name: "action", Label: "May it", Value: x.Action, Choices: []choice{{"publish", "publish"}, {"subscribe", "subscribe"}, {"receive", "receive"}}},
		{Name: "topic", Label: "Topic, or filter", Value: x.Topic, Max: 2048},
		{Name: "client", Label: "With the client identifier", Value: x.Client, Max: 256, Optional: true},
	}
}

// Form asks about the rights of the device.
func (p devicePage) Form() []input { return askForm(p.Asked)[:2] }

// deviceRights is what it may do, and by which rules.
func (s *server) deviceRights(r *http.Request, actor iam.Actor, p *devicePage) (err error) {
	who := p.Device.Principal()
	usual := []answered{
		{About: "Send events", Action: "publish", Topic: "iot-2/evt/status/fmt/json"},
		{About: "Be sent commands", Action: "subscribe", Topic: "iot-2/cmd/+/fmt/+"},
		{About: "Send events as another device", Action: "publish", Topic: "iot-2/type/" + p.Device.Type + "/id/another/evt/status/fmt/json"},
		{About: "See what all others send", Action: "subscribe", Topic: "iot-2/type/+/id/+/evt/+/fmt/+"},
	}
	if p.Device.Class == records.ClassGateway {
		name := "iot-2/type/" + p.Device.Type + "/id/" + p.Device.ID
		usual[0].Topic, usual[1].Topic = name+"/evt/status/fmt/json", name+"/cmd/+/fmt/+"
	}
	if !p.UsesStandard(p.Device.Type) {
		usual = p.usualMapped()
	}
	for _, x := range usual {
		if x, err = s.ask(r, actor, who, x); err != nil {
			return err
		}
		p.Usual = append(p.Usual, x)
	}
	p.Asked, err = s.answer(r, actor, who)
	return err
}
