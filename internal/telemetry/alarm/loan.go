package alarm

import (
	"encoding/binary"
	"math"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// When partition leaders record readings, control lends them copies of its watches. A borrower judges readings on its copy as
// long as no alarm is raised or cleared, and no delay begins or ends. Otherwise it sends the readings to control, together with the
// copy as it was before them. It also returns a copy before control's time can reach the watch's deadline.
// So every alarm is decided in control, on the same state as without partitions.
const (
	callUpdate   rpc.Method[struct{}, loanUpdate] = "alarms.update"
	callRefer    rpc.Method[[]referral, verdicts] = "alarms.refer"
	callAddParts rpc.Method[[]string, struct{}]   = "alarms.parts"
)

// A loanKey names the watch of a running rule for a source.
type loanKey struct {
	Rule   uint64
	Source string
}

// A loanUpdate holds the changes that a borrower has not seen yet.
type loanUpdate struct {
	Running  []uint64                // all rules
	Added    map[uint64]Rule         // those that it does not know yet
	Members  map[uint64]memberChange // by rule
	Unlisted []uint64                // rules with too many members to list
	Recalled map[loanKey]bool        // loans that are void; true: the watch must see the current batch again
}

// A memberChange updates the devices of a rule's group and condition, which begin empty.
type memberChange struct{ Joined, Left []string }

// A referral ends a loan, if there is one, and asks control to judge its readings, if there are any.
type referral struct {
	Key      loanKey
	Watch    *packedWatch        `cbor:",omitempty"`
	Readings tsdb.PackedReadings `cbor:",omitempty"`
	Unit     string              `cbor:",omitempty"` // of the readings
	Backlog  bool                `cbor:",omitempty"` // they may be from an earlier layout, and the source may now belong to another borrower
	Again    bool                `cbor:",omitempty"` // the watch may have seen some of them, or loaded them from the history
}

// verdicts answer referrals.
type verdicts struct {
	Loans    []loan // one for each
	Outdated bool   // some were for a rule that no longer runs
}

// A loan lets a borrower judge the readings of one source. The zero loan does not.
type loan struct {
	Watch    *packedWatch `cbor:",omitempty"` // nil: the source is not among the rule's members
	Deadline int64
}

// deadline returns when control may act on a watch without a new reading.
func (p *packedWatch) deadline(r *Rule) int64 {
	if p.firing {
		return p.heard + orphanAfter.Milliseconds()/2 // for clearOrphans
	}
	since := p.waitingSince(r)
	if since == math.MaxInt64 {
		return since
	}
	return since + r.wait().Milliseconds()
}

func (p *packedWatch) fields() []any {
	return []any{
		&p.time, &p.arrived, &p.paceTime, &p.paceArrived, &p.heard, &p.judged, &p.pendingSince, &p.pendingFor,
		&p.value, &p.sinceBase, &p.untimed, &p.steady, &p.firing, &p.hasBase,
	}
}

// MarshalBinary implements encoding.BinaryMarshaler.
func (p *packedWatch) MarshalBinary() (b []byte, err error) {
	for _, field := range p.fields() {
		b, err = binary.Append(b, binary.LittleEndian, field)
		if err != nil {
			return nil, err
		}
	}
	return b, nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (p *packedWatch) UnmarshalBinary(b []byte) error {
	for _, field := range p.fields() {
		n, err := binary.Decode(b, binary.LittleEndian, field)
		if err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}
