package history

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func TestAReplacedAmountIsReported(t *testing.T) {
	amount := tsdb.Reading{Name: tsdb.Name{Source: "meter/m1", Channel: "kwh"}, Time: 1000, IsAmount: true}
	var found findings
	found.addOutcomes(&batch{readings: []tsdb.Reading{amount, amount}}, []tsdb.Outcome{tsdb.Stored, tsdb.Replacing})

	if len(found.problems) != 1 {
		t.Fatalf("got the problems %+v, want one", found.problems)
	}
	p := found.problems[0]
	if p.source != amount.Source || !strings.Contains(p.Text, "kwh") || !strings.Contains(p.Text, "replaced an earlier one") {
		t.Errorf("got %+v, want the device, the channel and the replacement", p)
	}
}
