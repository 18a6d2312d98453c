package history

import (
	"context"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/decoder"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
	"github.com/keepmq/keepmq/internal/telemetry/mapper"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb/partitioned"
)

// In a cluster, the intake of a partition is in a worker on the partition's leader, which lives as long as its link to a delegate in
// control. It makes two calls for each batch, however many events that has. docs/design/history-partitions.md gives the reasons.
const (
	callConfigure worklink.Method[workerSettings, none] = "recorder.configure" // it also waits for the current batch
	callAwait     worklink.Method[none, none]           = "recorder.await"
	callFlush     worklink.Method[none, none]           = "recorder.flush"

	// These go to control.
	callAssignment rpc.Method[none, assignment]                   = "recorder.assignment"
	callWanted     rpc.Method[none, bool]                         = "recorder.wanted"
	callBegin      rpc.Method[Progress, batchTerms]               = "recorder.begin"
	callEnd        rpc.Method[stepReport, stepReply]              = "recorder.end"
	callMention    rpc.Method[[]mapper.Mention, []mapper.Verdict] = "recorder.mention"
	callInputs     rpc.Method[[]inputRequest, []deviceInputs]     = "recorder.inputs"
	callLabelled   rpc.Method[string, []labelledChannel]          = "recorder.labelled"
	callUnits      rpc.Method[[]string, sourceUnits]              = "recorder.units"
	callLate       rpc.Method[[]latePeriod, none]                 = "recorder.late"
	callGap        rpc.Method[consumer.Gap, none]                 = "recorder.gap"
	noticeProgress rpc.Notice[Progress]                           = "recorder.progress"
	noticeLayout   rpc.Notice[none]                               = "recorder.layout"
)

type none struct{}

type assignment struct {
	Place    place
	Settings workerSettings
	Grant    partitioned.Grant
}

// workerSettings are the Settings that a worker needs.
type workerSettings struct {
	Enabled, Devices, MappedOnly bool
	Topics                       []string
	Types                        records.TypeMappings
	Watson                       bool           `cbor:",omitempty"`
	Standard                     []string       `cbor:",omitempty"`
	Decoders                     decoder.Spec   `cbor:",omitempty"`
	Deleted                      deletedPeriods `cbor:",omitempty"`
}

func (s Settings) forWorker() *workerSettings {
	table := s.Table.Spec()
	return &workerSettings{
		Enabled: s.Enabled, Devices: s.Devices, MappedOnly: s.MappedOnly, Topics: s.Topics, Deleted: s.deleted,
		Types: table.Types, Watson: table.Watson, Standard: table.Standard, Decoders: table.Decoders,
	}
}

func (w workerSettings) settings() (Settings, error) {
	spec := mapping.TableSpec{Watson: w.Watson || w.Devices, OwnTopics: !w.Devices, Standard: w.Standard, Types: w.Types, Decoders: w.Decoders}
	table, err := spec.Table()
	return Settings{Enabled: w.Enabled, Devices: w.Devices, MappedOnly: w.MappedOnly, Topics: w.Topics, Table: table, deleted: w.Deleted}, err
}

// batchTerms include every change that was made before a batch's last event was read.
type batchTerms struct {
	Limit           tsdb.Usage
	Lineages        devices.LineageUpdate
	Meanings        reading.TypeMeanings // nil: they are unchanged
	Recall          mapper.Recall
	RegistryVersion uint64     `cbor:",omitempty"`
	Changed         bool       // of the Lender
	Room            bufferRoom `cbor:",omitzero"` // zero: control is of an earlier release, and would not flush
}

// A stepReport follows a step of a worker.
type stepReport struct {
	Problems []reportedProblem `cbor:",omitempty"`
	Units    []namedUnit       `cbor:",omitempty"`
	Replaced []latePeriod      `cbor:",omitempty"`
	Digest   []byte            `cbor:",omitempty"`
	Failed   bool              `cbor:",omitempty"` // readings that were judged will come again
	Buffered bool              `cbor:",omitempty"` // the readings wait in the write buffer
	Last     bool              `cbor:",omitempty"`
}

type reportedProblem struct {
	Source, Kind string
	reading.Problem
}

type stepReply struct {
	Told    bool
	Changed bool // of the Lender
}

// A Lender is the alarms' side in control, for one worker. Together with a Borrower, it replaces Config.Observe.
type Lender interface {
	// Changed reports whether the Borrower has something to fetch.
	Changed() bool
	// Reset says that the Borrower's readings may not have been stored.
	Reset()
	// Close says that the worker can store nothing more.
	Close()
}

// A Borrower is the alarms' side in a worker. The parameter changed is the result of Lender.Changed just before the call.
type Borrower interface {
	// Observe sees readings before they are stored.
	Observe(ctx context.Context, readings []tsdb.Reading, changed bool) error
	// Stored sees them afterwards. It is also called without any.
	Stored(ctx context.Context, readings []tsdb.Reading, changed bool) error
	// Advance precedes each report of Progress.Through.
	Advance(ctx context.Context, through int64) error
}
