package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

const (
	// Bytes of a batch of records.
	defaultLimit = 1_000_012 // of a broker that does not report its own
	minLimit     = 512
	maxLimit     = 64 << 20

	// transactionTime is how long the open transaction of a dead route blocks the topic's consumers.
	transactionTime = time.Minute
)

// A writer is a destination.Destination.
type writer struct {
	*connection
	limit    atomic.Int32 // the topic's max.message.bytes
	producer producer     // under which Open read the position
	commits  commitHook
}

// A commitHook notes that Kafka has answered a request to end a transaction.
type commitHook struct{ answered atomic.Bool }

// OnBrokerRead implements kgo.HookBrokerRead.
func (h *commitHook) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if key == kmsg.EndTxn.Int16() && err == nil {
		h.answered.Store(true)
	}
}

type producer struct {
	id    int64
	epoch int16
}

// storedPosition is a destination.Position in an offset's metadata.
type storedPosition struct {
	Epoch   string `json:"epoch"`
	Offset  uint64 `json:"offset"`
	Retried uint64 `json:"retried"`
}

// Open is part of destination.Destination.
func (w *writer) Open(ctx context.Context) (position destination.Position, err error) {
	err = w.call(ctx, func() error {
		position, err = w.open(ctx)
		return err
	})
	return position, err
}

func (w *writer) isTransactional() bool { return w.config.Options.Delivery != destination.AtLeastOnce }

func (w *writer) options() []kgo.Opt {
	options := []kgo.Opt{
		kgo.DefaultProduceTopic(topic(w.config)), kgo.ManualFlushing(), kgo.MaxBufferedRecords(math.MaxInt32),
		kgo.StopProducerOnDataLossDetected(), kgo.ProducerBatchMaxBytesFn(func(string) int32 { return w.limit.Load() }),
	}
	if w.isTransactional() {
		return append(options, kgo.TransactionalID(w.id), kgo.TransactionTimeout(transactionTime), kgo.WithHooks(&w.commits))
	}
	// Services without transactions tend to lack producer ids and compression too, as Azure Event Hubs does.
	// The client still waits for all in-sync replicas, and keeps the order with one request at a time.
	return append(options, kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
}

func (w *writer) open(ctx context.Context) (destination.Position, error) {
	w.limit.Store(defaultLimit)
	if err := w.connect(w.options()...); err != nil {
		return destination.Position{}, err
	}
	if err := w.ensureTopic(ctx); err != nil {
		return destination.Position{}, err
	}
	limit, err := w.readLimit(ctx)
	if err != nil {
		return destination.Position{}, err
	}
	w.limit.Store(limit)
	if !w.isTransactional() {
		return destination.Position{}, nil
	}

	// This fences earlier writers, and ends a transaction that one has left open.
	err = w.retry(ctx, func() error {
		w.producer.id, w.producer.epoch, err = w.client.ProducerID(ctx)
		return err
	})
	if err != nil {
		return destination.Position{}, err
	}
	if w.producer.id < 0 {
		return destination.Position{}, errs.E(errs.Unavailable, "Kafka gives out no producer ids; %s", withoutTransactions)
	}
	offsets, err := w.committed(ctx, 0)
	if err != nil || len(offsets) == 0 {
		return destination.Position{}, err
	}
	var stored storedPosition
	if offsets[0].Metadata == nil || json.Unmarshal([]byte(*offsets[0].Metadata), &stored) != nil {
		return destination.Position{}, errs.E(errs.Unavailable, "another program has changed the offsets of the group %s; delete the group", w.id)
	}
	return destination.Position(stored), nil
}

// readLimit returns the size of the largest batch that the topic accepts. The user does not need the permission to ask for it.
func (w *writer) readLimit(ctx context.Context) (int32, error) {
	const name = "max.message.bytes"
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: w.topic, ConfigNames: []string{name}}}
	response, err := request.RequestWith(ctx, w.client)
	if err != nil {
		if ctx.Err() != nil || !w.lacks(ctx, kmsg.DescribeConfigs) {
			return 0, err
		}
		return defaultLimit, nil
	}
	for _, resource := range response.Resources {
		for _, setting := range resource.Configs {
			if setting.Name != name || setting.Value == nil {
				continue
			}
			if limit, err := strconv.Atoi(*setting.Value); err == nil {
				return int32(min(max(limit, minLimit), maxLimit)), nil
			}
		}
	}
	return defaultLimit, nil
}

// lacks reports whether the service says that it does not know a request.
func (w *writer) lacks(ctx context.Context, key kmsg.Key) bool {
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "keepmq", "1"
	response, err := request.RequestWith(ctx, w.client)
	return err == nil && response.ErrorCode == 0 && !kversion.FromApiVersionsResponse(response).HasKey(key.Int16())
}

// Write is part of destination.Destination.
func (w *writer) Write(ctx context.Context, b destination.Batch) error {
	if w.isTransactional() { // Kafka would abort a longer one
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, transactionTime)
		defer cancel()
	}
	err := w.call(ctx, func() error { return w.write(ctx, b) })
	if err != nil && (isOverLimit(err) || errors.Is(ctx.Err(), context.DeadlineExceeded)) {
		return &destination.Delay{Err: err, Smaller: true}
	}
	return err
}

func (w *writer) write(ctx context.Context, b destination.Batch) error {
	if !w.isTransactional() {
		return w.writeRecords(ctx, b)
	}
	if err := w.client.BeginTransaction(); err != nil {
		return err
	}
	// The position comes first: Kafka checks there that this is still the producer that Open made.
	if err := w.addPosition(ctx, b.Upto); err != nil {
		return err
	}
	if err := w.writeRecords(ctx, b); err != nil {
		return err
	}
	return w.commit(ctx)
}

// writeRecords sends the messages, and reports the rejections.
func (w *writer) writeRecords(ctx context.Context, b destination.Batch) error {
	t := transaction{writer: w, messages: b.Messages}
	fitting, err := t.leaveOutLarge(ctx)
	if err != nil {
		return err
	}
	if err := t.send(ctx, fitting); err != nil {
		return err
	}
	return b.Report(ctx, t.rejections)
}

func (w *writer) addPosition(ctx context.Context, position destination.Position) error {
	metadata, err := json.Marshal(storedPosition(position))
	if err != nil {
		return err
	}
	err = w.retry(ctx, func() error {
		request := kmsg.NewPtrAddOffsetsToTxnRequest()
		request.TransactionalID, request.Group = w.id, w.id
		request.ProducerID, request.ProducerEpoch = w.producer.id, w.producer.epoch
		response, err := request.RequestWith(ctx, w.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.ErrorCode)
	})
	if err != nil {
		return err
	}
	return w.retry(ctx, func() error {
		offset := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		offset.Metadata = new(string(metadata))
		request := kmsg.NewPtrTxnOffsetCommitRequest()
		request.TransactionalID, request.Group = w.id, w.id
		request.ProducerID, request.ProducerEpoch = w.producer.id, w.producer.epoch
		request.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: w.topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{offset}}}
		response, err := request.RequestWith(ctx, w.client)
		if err != nil {
			return err
		}
		if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
			return errUnexpectedAnswer
		}
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	})
}

// commit is the commit point.
func (w *writer) commit(ctx context.Context) error {
	// After some errors the client takes a new epoch, which aborts the position and the records before it.
	id, epoch, err := w.client.ProducerID(ctx)
	if err != nil {
		return err
	}
	if (producer{id, epoch}) != w.producer {
		return kerr.InvalidProducerEpoch
	}
	w.commits.answered.Store(false)
	if err := w.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	if w.commits.answered.Load() {
		return nil
	}
	// The client succeeds without asking Kafka if it knows of no partition in the transaction, as when all records were rejected.
	return w.retry(ctx, func() error {
		request := kmsg.NewPtrEndTxnRequest()
		request.TransactionalID, request.Commit = w.id, true
		request.ProducerID, request.ProducerEpoch = id, epoch
		response, err := request.RequestWith(ctx, w.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.ErrorCode)
	})
}

// A transaction sends the messages of one batch, which it knows by their indexes.
type transaction struct {
	*writer
	messages   []destination.Message
	records    []*kgo.Record
	rejections []destination.Rejection
}

// leaveOutLarge makes the records, rejects those that the topic is known not to take, and returns the others.
func (t *transaction) leaveOutLarge(ctx context.Context) ([]int, error) {
	limit := t.limit.Load()
	var fitting []int
	for i := range t.messages {
		record := toRecord(t.config.Route, &t.messages[i])
		t.records = append(t.records, record)
		if size(record) <= int(limit) {
			fitting = append(fitting, i)
			continue
		}
		reason := fmt.Sprintf("the record is too large: it has %d bytes, and the topic takes %d; raise its max.message.bytes", size(record), limit)
		t.rejections = append(t.rejections, destination.Rejection{Index: i, Reason: reason})
	}
	if len(t.rejections) == 0 {
		return fitting, nil
	}
	// The route's owner may have followed that advice. The client cannot change its limit.
	present, err := t.readLimit(ctx)
	if err == nil && present > limit {
		return nil, errs.E(errs.Unavailable, "the topic's max.message.bytes has changed; the route connects again")
	}
	return fitting, err
}

// send adds messages to the transaction. Kafka refuses a whole batch for one record, and the client then fails all
// later records of that partition too. Those are sent again, all partitions side by side.
func (t *transaction) send(ctx context.Context, indexes []int) error {
	searches := map[int32]*search{}
	for len(indexes) > 0 {
		records, results, err := t.produce(ctx, indexes)
		if err != nil {
			return err
		}
		refusals, err := refusalsOf(indexes, records, results)
		if err != nil {
			return err
		}
		for partition, r := range refusals {
			if searches[partition] == nil {
				searches[partition] = new(search)
			}
			if r.sent == 1 {
				reason := "Kafka: " + t.quote(r.err.Error())
				t.rejections = append(t.rejections, destination.Rejection{Index: r.indexes[0], Reason: reason, Blame: destination.Claimed})
			} else {
				searches[partition].putBack(r.indexes)
			}
		}
		indexes = nil
		for partition, s := range searches {
			_, refused := refusals[partition]
			indexes = append(indexes, s.next(refused)...)
		}
		slices.Sort(indexes)
	}
	return nil
}

// produce sends records once, and returns the result of each.
func (t *transaction) produce(ctx context.Context, indexes []int) ([]kgo.Record, []error, error) {
	records := make([]kgo.Record, len(indexes))
	results := make([]error, len(indexes))
	var pending sync.WaitGroup
	pending.Add(len(indexes))
	for i, index := range indexes {
		records[i] = *t.records[index] // the client changes it
		t.client.Produce(t.life, &records[i], func(_ *kgo.Record, err error) {
			results[i] = err
			pending.Done()
		})
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.life, cancel)()
	if err := t.client.Flush(ctx); err != nil {
		return nil, nil, err
	}
	pending.Wait()
	return records, results, nil
}
