package api_test

import (
	"context"
	"testing"
	"time"
)

// One thing is done with many devices: those that are named, or all that a filter finds.
func TestDeviceJobs(t *testing.T) {
	f := start(t)
	run, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); f.fleet.Run(run) }()
	defer func() { stop(); <-ended }()
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	for _, id := range []string{"p-1", "p-2", "q-1"} {
		f.ask(t, f.admin, "POST", org+"/devices", map[string]any{"type": "sensor", "id": id}).is(t, 201)
	}
	type job struct {
		ID, Action, State   string
		Total, Done, Failed int
		Failures            []struct{ Type, ID, Message string }
	}
	// do begins a job, and returns it when it has ended.
	do := func(in map[string]any) (j job) {
		t.Helper()
		f.ask(t, f.admin, "POST", org+"/device-jobs", in).is(t, 201).into(t, &j)
		for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			var now job
			if f.ask(t, f.admin, "GET", org+"/device-jobs/"+j.ID, nil).is(t, 200).into(t, &now); now.State != "running" {
				return now
			}
		}
		t.Fatalf("the job does not end: %+v", j)
		return j
	}
	if j := do(map[string]any{"action": "disable", "filter": map[string]any{"prefix": "p-"}}); j.State != "done" || j.Total != 2 || j.Done != 2 {
		t.Errorf("with a filter: %+v", j)
	}
	var d struct{ Disabled bool }
	if f.ask(t, f.admin, "GET", org+"/devices/sensor/p-2", nil).is(t, 200).into(t, &d); !d.Disabled {
		t.Error("a device is not disabled")
	}
	if f.ask(t, f.admin, "GET", org+"/devices/sensor/q-1", nil).is(t, 200).into(t, &d); d.Disabled {
		t.Error("a device that was not meant is disabled")
	}
	j := do(map[string]any{"action": "enable", "devices": []map[string]any{{"type": "sensor", "id": "p-1"}, {"type": "sensor", "id": "none"}}})
	if j.Done != 1 || j.Failed != 1 || len(j.Failures) != 1 || j.Failures[0].ID != "none" || j.Failures[0].Message == "" {
		t.Errorf("with names: %+v", j)
	}
	var list struct{ Items []job }
	if f.ask(t, f.admin, "GET", org+"/device-jobs", nil).is(t, 200).into(t, &list); len(list.Items) != 2 || list.Items[0].ID != j.ID {
		t.Errorf("the list: %+v", list)
	}
	f.ask(t, f.admin, "POST", org+"/device-jobs/"+j.ID+"/cancel", nil).is(t, 204) // it has ended
	f.ask(t, f.admin, "POST", org+"/device-jobs/none/cancel", nil).is(t, 404)
	f.ask(t, f.admin, "POST", org+"/device-jobs", map[string]any{"action": "delete"}).is(t, 422)
	f.ask(t, f.admin, "POST", org+"/device-jobs", map[string]any{"action": "lock", "filter": map[string]any{}}).is(t, 422)
}
