package kafka

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// Kafka deletes a group's offsets with their topic, and when the group has been idle for long. To distinguish
// these cases from each other and from a new route, a source remembers which topic it has read.

// A topicIdentity distinguishes a topic from an earlier one of the same name.
type topicIdentity struct {
	Cluster string `json:"cluster"`
	Name    string `json:"name"`
	ID      string `json:"id"` // empty before Kafka 2.8
}

func identityOf(name string, response *kmsg.MetadataResponse) topicIdentity {
	identity := topicIdentity{Name: name}
	if response.ClusterID != nil {
		identity.Cluster = fmt.Sprintf("%.100x", *response.ClusterID)
	}
	if id := response.Topics[0].TopicID; id != [16]byte{} {
		identity.ID = hex.EncodeToString(id[:])
	}
	return identity
}

// sourceState is the data that a source keeps in Config.State.
type sourceState struct {
	Topic topicIdentity `json:"topic"`
	// Generation counts how often offsets have started over. It keeps the IDs of records unique.
	Generation int `json:"generation,omitempty"`
}

// A resumption classifies the changes since a source last read.
type resumption int

const (
	continued resumption = iota
	firstRead
	recreated
	forgotten // the offsets are gone, but the records may be those that the route has read
)

func resumptionOf(before, now topicIdentity, hasOffsets bool) resumption {
	sameName := before.Cluster == now.Cluster && before.Name == now.Name
	hasIDs := before.ID != "" && now.ID != ""
	switch {
	case sameName && hasIDs && before.ID != now.ID: // any offsets come from a late commit for the earlier topic
		return recreated
	case hasOffsets:
		return continued
	case before.Name != now.Name:
		return firstRead
	case sameName && !hasIDs: // the cases cannot be distinguished, and a duplicate is better than a loss
		return recreated
	}
	return forgotten
}

// report returns an error that the route's owner must see, or nil.
func (r resumption) report() error {
	switch r {
	case recreated:
		return errs.E(errs.Unavailable, "the topic seems to have been deleted and created again; the route reads it from its start")
	case forgotten:
		return errs.Wrap(errs.Unavailable, destination.Lost(0),
			"Kafka no longer has the route's offsets; the route goes on at the topic's end, and may have missed records")
	}
	return nil
}

func (s *source) loadState(ctx context.Context) error {
	text, err := s.config.State.Load(ctx)
	if err != nil || text == nil {
		return err
	}
	return json.Unmarshal(text, &s.state)
}

// saveState remembers the present topic. Its offsets must be committed first.
func (s *source) saveState(ctx context.Context, startsOver bool) error {
	if s.state.Topic == s.identity && !startsOver {
		return nil
	}
	s.state.Topic = s.identity
	if startsOver {
		s.state.Generation++
	}
	text, err := json.Marshal(s.state)
	if err != nil {
		return err
	}
	return s.config.State.Save(ctx, text)
}
