package history

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/readingfile"
)

func TestImportIntoAScaledChannel(t *testing.T) {
	t.Parallel()
	h, ctx := newMeters(t), t.Context()
	describe := func(scale float64) {
		d := Display{Meaning: &reading.Meaning{Scale: scale, Missing: []string{"999"}}}
		require.OK(t, h.SetTypeDisplays(ctx, h.root, recordedOrg, "meter", map[string]Display{"n": d}))
	}
	describe(0.1)
	start := time.Now().Add(-time.Hour)
	upload := func(device, values string) (readingfile.Report, error) {
		file := "time,n,other\n"
		for i, n := range []int{302, 999, 15} {
			file += fmt.Sprintf("%s,%d,%[2]d\n", start.Add(time.Duration(i)*time.Minute).Format(time.RFC3339), n)
		}
		return h.ImportFile(ctx, h.root, recordedOrg, Upload{
			Content: strings.NewReader(file), Options: readingfile.Options{Device: device, Values: values, Now: time.Now()},
			Caller: func() (iam.Actor, error) { return h.root, nil },
		})
	}
	_, err := upload("a", "")
	if question, ok := errors.AsType[*readingfile.Question](err); !ok || question.Option != "values" {
		t.Fatalf("got %v, want the question", err)
	}
	rows := []reading.Row{{Device: "a", Value: reading.Value{Channel: "n", Time: start.UnixMilli(), Number: 1}}}
	if _, _, err := h.AsRecorded(ctx, h.root, recordedOrg, "", rows); !strings.Contains(fmt.Sprint(err), "set values_as to sent") {
		t.Errorf("a program that does not say what its values are gets %v", err)
	}
	h.want("a", "other")

	report := require.Value(upload("a", readingfile.AsSent))
	if report.Readings.Stored != 5 || report.Readings.Skipped != 1 || report.LeftOut() != 0 {
		t.Errorf("%+v", report)
	}
	h.want("a", "n", 30.2, 1.5)
	h.want("a", "other", 302, 999, 15)
	require.Value(upload("b", readingfile.AsRecorded))
	h.want("b", "n", 302, 999, 15)

	// The past is now marked as having the earlier scale.
	describe(0.01)
	if _, err := upload("a", readingfile.AsSent); !strings.Contains(fmt.Sprint(err), "today's scale does not apply") {
		t.Errorf("got %v, want a refusal", err)
	}
}
