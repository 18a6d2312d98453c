package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// ensureTopic checks that the topic exists. It creates a missing one if the configuration gives it partitions.
func (c *connection) ensureTopic(ctx context.Context) error {
	_, err := c.partitions(ctx)
	if !errors.Is(err, kerr.UnknownTopicOrPartition) || c.config.Partitions == 0 {
		return err
	}
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions = c.topic, c.config.Partitions
	topic.ReplicationFactor = -1 // the cluster's default
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	if len(response.Topics) != 1 {
		return errUnexpectedAnswer
	}
	err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		reason := err.Error()
		if words := response.Topics[0].ErrorMessage; words != nil {
			reason += " " + *words
		}
		return errs.E(errs.Unavailable, "Kafka has no topic %s and refuses to create it; create it yourself: %s", c.topic, c.quote(reason))
	}
	return nil
}
