package hub

import (
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// withTopicProblem adds a problem to an agent's state if no type takes its events, which the agent itself cannot notice.
// known is the state that was stored last.
func (s *Service) withTopicProblem(a *agent, known, state link.State) (link.State, error) {
	topics, err := s.Access.Topics(a.life, a.org)
	if err != nil {
		return state, err
	}
	events, err := topic.ParseName("iot-2/type/" + a.typ + "/id/" + a.id + "/evt/source/fmt/json")
	if _, recorded := topics.Event(events); err != nil || recorded {
		return state, err
	}
	problem := link.EdgeProblem{
		Source: "server", Place: "type " + a.typ, Since: time.Now().UTC(),
		Problem: "its readings are not recorded; give its type the standard topics: keepmq type set " + a.typ + " --own-topics-only=false",
	}
	if i := slices.IndexFunc(known.Problems, func(p link.EdgeProblem) bool { return p.Problem == problem.Problem }); i >= 0 {
		problem = known.Problems[i]
	}
	state.Problems = append(slices.Clip(state.Problems), problem)
	return state, nil
}
