package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

const (
	maxRead = 500 // records of one Read
	// refreshTime is how often a source looks for new partitions, and commits all offsets so that they do not expire.
	refreshTime = 30 * time.Second

	// Timestamps that ask for the ends of a partition.
	latest   = -1
	earliest = -2
)

// A source is a destination.Source. It reads all partitions itself, and uses its group only to store
// offsets: a successor need not wait until the group has missed the earlier member.
type source struct {
	*connection
	kept      map[int32]int64 // by partition: the first offset that the route has not kept
	next      map[int32]int64 // and the first that Read has not returned
	unkept    bool            // Read has returned records since the last Commit
	refreshed time.Time
	state     sourceState
}

// Open is part of destination.Source.
func (s *source) Open(ctx context.Context) error {
	return s.call(ctx, func() error {
		err := s.connect(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
			kgo.FetchMaxBytes(4<<20), kgo.MaxConcurrentFetches(8), kgo.FetchMaxWait(time.Second), kgo.MaxDecompressBatchBytes(maxLimit))
		if err != nil {
			return err
		}
		s.kept, s.next = map[int32]int64{}, map[int32]int64{}
		if err := s.loadState(ctx); err != nil {
			return err
		}
		return s.refresh(ctx)
	})
}

// refresh starts to read the partitions that are not read yet, and commits all offsets.
func (s *source) refresh(ctx context.Context) error {
	partitions, err := s.partitions(ctx)
	if err != nil {
		return err
	}
	s.refreshed = time.Now()
	if len(s.kept) > 0 && s.identity != s.state.Topic {
		return errs.E(errs.Unavailable, "the topic has been replaced; the route connects again")
	}
	if len(partitions) == len(s.kept) {
		return s.commit(ctx)
	}
	committed, err := s.committed(ctx, partitions...)
	if err != nil {
		return err
	}
	// A new route leaves old commands alone. A new partition is read from its start.
	from := int64(earliest)
	resumed := resumptionOf(s.state.Topic, s.identity, len(committed)+len(s.kept) > 0)
	switch resumed {
	case firstRead, forgotten:
		from = latest
	case recreated:
		committed = nil
	}
	starts, err := s.listOffsets(ctx, partitions, from, true)
	if err != nil {
		return err
	}
	ends, err := s.listOffsets(ctx, partitions, latest, false)
	if err != nil {
		return err
	}
	var lost int64
	restarted := false
	for _, c := range committed {
		_, isRead := s.kept[c.Partition]
		switch first := starts[c.Partition]; {
		case isRead:
		case c.Offset < first:
			lost += first - c.Offset
		case c.Offset > ends[c.Partition]:
			restarted = true
		default:
			starts[c.Partition] = c.Offset
		}
	}
	added := map[int32]kgo.Offset{}
	for partition, offset := range starts {
		if _, isRead := s.kept[partition]; !isRead {
			s.kept[partition], s.next[partition] = offset, offset
			added[partition] = kgo.NoResetOffset().At(offset)
		}
	}
	if err := s.commit(ctx); err != nil {
		return err
	}
	if err := s.saveState(ctx, restarted || resumed == recreated); err != nil {
		return err
	}
	if err := resumed.report(); err != nil {
		return err
	}
	if lost > 0 {
		return errs.Wrap(errs.Unavailable, destination.Lost(lost), fmt.Sprintf("Kafka deleted up to %d records before the route could read them", lost))
	}
	if restarted {
		return errs.E(errs.Unavailable, "the topic is shorter than what the route has read of it; the route reads it from its start")
	}
	s.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{s.topic: added})
	return nil
}

// listOffsets returns one end of each partition. With stable, the latest is before any open transaction.
func (s *source) listOffsets(ctx context.Context, partitions []int32, timestamp int64, stable bool) (map[int32]int64, error) {
	offsets := map[int32]int64{}
	err := s.retry(ctx, func() error {
		request := kmsg.NewPtrListOffsetsRequest()
		if stable {
			request.IsolationLevel = 1
		}
		request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: s.topic}}
		for _, partition := range partitions {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = partition, timestamp
			request.Topics[0].Partitions = append(request.Topics[0].Partitions, p)
		}
		response, err := request.RequestWith(ctx, s.client)
		if err != nil {
			return err
		}
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return err
				}
				offsets[p.Partition] = p.Offset
			}
		}
		if len(offsets) != len(partitions) {
			return errUnexpectedAnswer
		}
		return nil
	})
	return offsets, err
}

// Read is part of destination.Source.
func (s *source) Read(ctx context.Context) (records []destination.Record, err error) {
	err = s.call(ctx, func() error {
		for len(records) == 0 && err == nil {
			records, err = s.poll(ctx)
		}
		return err
	})
	return records, err
}

// poll waits for records until the next refresh is due.
func (s *source) poll(ctx context.Context) ([]destination.Record, error) {
	if time.Since(s.refreshed) >= refreshTime {
		// Read has no time limit, so this refresh also detects that the cluster has gone.
		limited, cancel := context.WithTimeout(ctx, refreshTime)
		defer cancel()
		if err := s.refresh(limited); err != nil {
			return nil, err
		}
	}
	wait, cancel := context.WithDeadline(s.life, s.refreshed.Add(refreshTime))
	defer cancel()
	fetches := s.client.PollRecords(wait, maxRead)
	if err := s.life.Err(); err != nil {
		return nil, err
	}
	for _, failure := range fetches.Errors() {
		if !errors.Is(failure.Err, context.DeadlineExceeded) {
			return nil, failure.Err
		}
	}
	var records []destination.Record
	for _, r := range fetches.Records() {
		s.next[r.Partition] = r.Offset + 1
		if !r.Attrs.IsControl() {
			record := fromRecord(r)
			if s.state.Generation > 0 {
				record.ID += ":" + strconv.Itoa(s.state.Generation)
			}
			records = append(records, record)
			s.unkept = true
		}
	}
	if !s.unkept {
		maps.Copy(s.kept, s.next) // only the markers of transactions were passed
	}
	return records, nil
}

// Commit is part of destination.Source.
func (s *source) Commit(ctx context.Context) error {
	maps.Copy(s.kept, s.next)
	s.unkept = false
	return s.call(ctx, func() error { return s.commit(ctx) })
}

func (s *source) commit(ctx context.Context) error {
	return s.retry(ctx, func() error {
		request := kmsg.NewPtrOffsetCommitRequest()
		request.Group = s.id
		request.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: s.topic}}
		for partition, offset := range s.kept {
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset = partition, offset
			request.Topics[0].Partitions = append(request.Topics[0].Partitions, p)
		}
		response, err := request.RequestWith(ctx, s.client)
		if err != nil {
			return err
		}
		if len(response.Topics) != 1 {
			return errUnexpectedAnswer
		}
		for _, p := range response.Topics[0].Partitions {
			if p.ErrorCode == kerr.UnknownMemberID.Code {
				return errs.E(errs.Unavailable, "another program is a member of the group %s; give it a group of its own", s.id)
			}
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return err
			}
		}
		return nil
	})
}
