package mapping

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// jobOperations end the topics of requests to AWS IoT's Jobs service. The + is a job's id.
var jobOperations = []string{"get", "start-next", "+/get", "+/update"}

// JobsPrefix returns the prefix of the topics of a thing's jobs.
func JobsPrefix(thing string) string { return shadowRoot + thing + "/jobs/" }

// JobRequest reads the topic of a request about jobs, if any type has them. The operation is the rest of the topic, such as "$next/get".
func (t *Table) JobRequest(name topic.Name) (thing, operation string, ok bool) {
	if len(t.ShadowTypes()) == 0 || !slices.ContainsFunc(auth.JobRequests, func(f topic.Filter) bool { return f.Match(name) }) {
		return "", "", false
	}
	return strings.Cut(strings.TrimPrefix(name.String(), shadowRoot), "/jobs/")
}

// jobRules allows a thing its own jobs.
func jobRules(thing string) []auth.Rule {
	all := topic.MustFilters(JobsPrefix(thing), "#")[0]
	rules := []auth.Rule{{Action: auth.Subscribe, Filter: all}}
	// Only answers: firmware that subscribes to all these topics would mistake its own requests for answers.
	for _, f := range topic.MustFilters(JobsPrefix(thing), "notify", "notify-next", "+/accepted", "+/rejected", "+/+/+") {
		rules = append(rules, auth.Rule{Action: auth.Receive, Filter: f})
	}
	for _, f := range topic.MustFilters(JobsPrefix(thing), jobOperations...) {
		rules = append(rules, auth.Rule{Action: auth.Publish, Filter: f})
	}
	return rules
}
