package payload

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// maxWildcards bounds the filters with wildcards that are tried on one message.
const maxWildcards = 1000

// announcedTopics are the topics and filters that discovery configs name. The zero value is empty.
type announcedTopics struct {
	count map[string]int // of the entities that name each
	// wildcards has the filters by their last level, which is usually a sensor's address. It is "" for + and #.
	wildcards map[string][]topic.Filter
}

func wildcardKey(filter string) string { return strings.Trim(lastLevel(filter), "+#") }

// add adds a topic or a filter. It reports false for one that will never match; the caller must still remove that one later.
func (a *announcedTopics) add(text string) bool {
	if a.count == nil {
		a.count, a.wildcards = map[string]int{}, map[string][]topic.Filter{}
	}
	a.count[text]++
	if !strings.ContainsAny(text, "+#") || a.count[text] > 1 {
		return true
	}
	key := wildcardKey(text)
	filter, err := topic.ParseFilter(text)
	if err != nil || len(a.wildcards[key]) >= maxWildcards {
		return false
	}
	a.wildcards[key] = append(a.wildcards[key], filter)
	return true
}

func (a *announcedTopics) remove(text string) {
	a.count[text]--
	if a.count[text] > 0 {
		return
	}
	delete(a.count, text)
	key := wildcardKey(text)
	a.wildcards[key] = slices.DeleteFunc(a.wildcards[key], func(f topic.Filter) bool { return f.String() == text })
	if len(a.wildcards[key]) == 0 {
		delete(a.wildcards, key)
	}
}

// matching returns those that match a topic, as they were added.
func (a *announcedTopics) matching(name topic.Name) (texts []string) {
	if a.count[name.String()] > 0 {
		texts = append(texts, name.String())
	}
	for _, key := range slices.Compact([]string{lastLevel(name.String()), ""}) {
		for _, filter := range a.wildcards[key] {
			if filter.Match(name) {
				texts = append(texts, filter.String())
			}
		}
	}
	return texts
}
