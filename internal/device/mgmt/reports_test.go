package mgmt

import (
	"bytes"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestLocation(t *testing.T) {
	w := newWorld(t)
	_, err := w.Location(t.Context(), w.admin, w.one)
	refused(t, "nobody has said", err, errs.NotFound)
	high := 12.5
	measured := w.time().Add(-time.Hour)
	set, err := w.SetLocation(t.Context(), w.admin, w.one, Location{Place: Place{Longitude: -0.25, Latitude: 51.5, Elevation: &high}, Measured: measured})
	must(t, err)
	got, err := w.Location(t.Context(), w.admin, w.one)
	must(t, err)
	if got.Longitude != -0.25 || got.Latitude != 51.5 || *got.Elevation != high || got.Accuracy != nil || !got.Measured.Equal(set.Measured) || !got.Updated.Equal(set.Updated) {
		t.Errorf("location is %+v, was set to %+v", got, set)
	}
	if !got.Measured.Equal(measured.Truncate(time.Microsecond)) {
		t.Errorf("measured at %v, want %v", got.Measured, measured)
	}
	if n := w.recorded(t, "device.location"); n != 1 {
		t.Errorf("%d audit records, want 1", n)
	}
	negative := -1.0
	for name, p := range map[string]Place{
		"too far east": {Longitude: 180.1}, "too far south": {Latitude: -90.1}, "no number": {Latitude: math.NaN()}, "negative accuracy": {Accuracy: &negative},
	} {
		_, err := w.SetLocation(t.Context(), w.admin, w.one, Location{Place: p})
		refused(t, name, err, errs.Invalid)
	}
}

func TestLog(t *testing.T) {
	w := newWorld(t)
	two := w.device(t, "two")
	first, err := w.AddLog(t.Context(), w.admin, w.one, LogEntry{Message: "hot", Severity: Warning, Data: []byte{0, 1}})
	must(t, err)
	_, err = w.AddLog(t.Context(), w.admin, two, LogEntry{Message: "another's"})
	must(t, err)
	got, err := w.LogEntry(t.Context(), w.admin, w.one, first.ID)
	must(t, err)
	if got.Message != "hot" || got.Severity != Warning || !bytes.Equal(got.Data, []byte{0, 1}) || !got.Logged.Equal(first.Logged) {
		t.Errorf("entry is %+v", got)
	}
	_, err = w.LogEntry(t.Context(), w.admin, two, first.ID)
	refused(t, "an entry of another device", err, errs.NotFound)
	refused(t, "to delete it there", w.DeleteLogEntry(t.Context(), w.admin, two, first.ID), errs.NotFound)
	for name, e := range map[string]LogEntry{"no message": {}, "severity": {Message: "x", Severity: 3}, "not UTF-8": {Message: "\xff"}, "too large": {Message: "x", Data: make([]byte, MaxLog)}} {
		_, err := w.AddLog(t.Context(), w.admin, w.one, e)
		refused(t, name, err, errs.Invalid)
	}
	// What is too much pushes out the oldest.
	for i := range 3 {
		_, err := w.AddLog(t.Context(), w.admin, w.one, LogEntry{Message: fmt.Sprint(i), Data: make([]byte, MaxLog/2-10)})
		must(t, err)
	}
	all, err := w.Log(t.Context(), w.admin, w.one)
	must(t, err)
	if len(all) != 2 || all[0].Message != "2" || all[1].Message != "1" {
		t.Errorf("%d entries are left", len(all))
	}
	must(t, w.DeleteLogEntry(t.Context(), w.admin, w.one, all[0].ID))
	w.move(KeepLog)
	if all, err = w.Log(t.Context(), w.admin, w.one); err != nil || len(all) != 0 {
		t.Errorf("after seven days: %d entries, %v", len(all), err)
	}
	must(t, w.ClearLog(t.Context(), w.admin, w.one))
	if n := w.recorded(t, "device.log") + w.recorded(t, "device.log.clear"); n != 6 {
		t.Errorf("%d audit records, want 6", n)
	}
}

func TestErrorCodes(t *testing.T) {
	w := newWorld(t)
	for i := range maxErrorCodes + 2 {
		_, err := w.AddErrorCode(t.Context(), w.admin, w.one, ErrorCode{Code: int64(i)})
		must(t, err)
	}
	all, err := w.ErrorCodes(t.Context(), w.admin, w.one)
	must(t, err)
	if len(all) != maxErrorCodes || all[0].Code != maxErrorCodes+1 || all[len(all)-1].Code != 2 {
		t.Errorf("%d codes, from %v", len(all), all[0])
	}
	must(t, w.ClearErrorCodes(t.Context(), w.admin, w.one))
	if all, err = w.ErrorCodes(t.Context(), w.admin, w.one); err != nil || len(all) != 0 {
		t.Errorf("%d codes after all were cleared, %v", len(all), err)
	}
}

// Whoever does not reach a device neither sees nor changes what is noted about it.
func TestReportsOfOthers(t *testing.T) {
	w := newWorld(t)
	two := w.device(t, "two")
	_, err := w.SetLocation(t.Context(), w.admin, two, Location{})
	must(t, err)
	limited := w.reader(t, "PD_STANDARD_APP", records.DeviceName{Type: "sensor", ID: "one"})
	reader := w.reader(t, "PD_VISUALIZATION_APP", records.DeviceName{Type: "sensor", ID: "one"}, records.DeviceName{Type: "sensor", ID: "two"})
	stranger := w.admin
	stranger.Principal.ID = "stranger"
	elsewhere := Name{w.newOrg(t), "sensor", "one"}
	for name, tt := range map[string]struct {
		who         iam.Actor
		device      Name
		see, change errs.Code
	}{
		"outside its group":   {limited, two, errs.NotFound, errs.NotFound},
		"another":             {limited, elsewhere, errs.NotFound, errs.NotFound},
		"who may only look":   {reader, two, errs.Internal, errs.Denied},
		"of no organisation":  {stranger, two, errs.Denied, errs.Denied},
		"that does not exist": {w.admin, Name{w.org, "sensor", "none"}, errs.NotFound, errs.NotFound},
	} {
		_, seen := w.Location(t.Context(), tt.who, tt.device)
		if errs.CodeOf(seen) != tt.see {
			t.Errorf("%s sees the location: %v, want code %d", name, seen, tt.see)
		}
		_, set := w.SetLocation(t.Context(), tt.who, tt.device, Location{})
		refused(t, name+" sets the location", set, tt.change)
		_, set = w.AddErrorCode(t.Context(), tt.who, tt.device, ErrorCode{Code: 1})
		refused(t, name+" adds an error code", set, tt.change)
		refused(t, name+" clears the log", w.ClearLog(t.Context(), tt.who, tt.device), tt.change)
	}
}
