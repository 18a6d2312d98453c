package kafka

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// A search finds the records that Kafka refuses in one partition, and keeps the order of the others. It sends half as
// many after a refusal and twice as many after a success, so a run of bad records takes one round trip for each.
type search struct {
	waiting []int // indexes of messages, ascending
	window  int   // how many were sent last
}

// putBack returns messages to the queue after a refusal that does not say which of them is bad.
func (s *search) putBack(indexes []int) {
	s.waiting = slices.Concat(indexes, s.waiting)
	s.window = len(indexes)
}

// next removes the messages to send next. refused is the outcome of the last ones.
func (s *search) next(refused bool) []int {
	if refused {
		s.window = max(s.window/2, 1)
	} else {
		s.window *= 2
	}
	s.window = min(s.window, len(s.waiting))
	indexes := s.waiting[:s.window]
	s.waiting = s.waiting[s.window:]
	return indexes
}

// A refusal lists the records that one partition has not accepted, out of those that were sent together.
type refusal struct {
	sent    int   // how many went to the partition
	indexes []int // of the messages that failed
	err     error
}

// refusalsOf returns the refusals by partition. It fails if a result is not the fault of a record.
func refusalsOf(indexes []int, records []kgo.Record, results []error) (map[int32]refusal, error) {
	refusals := map[int32]refusal{}
	sent := map[int32]int{}
	for i, result := range results {
		partition := records[i].Partition
		sent[partition]++
		r, hasFailed := refusals[partition]
		switch {
		case result == nil && hasFailed:
			return nil, errs.E(errs.Unavailable, "Kafka took a record after refusing an earlier one; the route sends both again")
		case result == nil:
		case !isAboutRecord(result):
			return nil, result
		default:
			refusals[partition] = refusal{sent: sent[partition], indexes: append(r.indexes, indexes[i]), err: result}
		}
	}
	return refusals, nil
}

// isAboutRecord reports whether Kafka refused a batch because of its content, and has stored nothing of it.
func isAboutRecord(err error) bool {
	answer, _ := errors.AsType[*kerr.Error](err)
	return answer == kerr.MessageTooLarge || answer == kerr.RecordListTooLarge || answer == kerr.InvalidRecord || answer == kerr.InvalidTimestamp
}
