package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"

	keepmqapi "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/integration/simulate"
)

// Temperatures on both sides of simulate.MeterRule.
const (
	cool = 20
	hot  = 80
)

func expectCount(what string, got int64, want int) error {
	if got != int64(want) {
		return fmt.Errorf("%d %s, want %d", got, what, want)
	}
	return nil
}

func (f *largeFleet) register(ctx context.Context) (err error) {
	f.meters, err = simulate.RegisterMeters(ctx, simulate.Config{API: f.rest, Broker: f.Addr, TLS: f.TLS}, f.org, f.size, func(int) {})
	if err != nil {
		return err
	}
	_, err = f.rest.CreateAlarmRule(ctx, f.org, simulate.MeterRule)
	return err
}

func (f *largeFleet) reportingJobs() []fleetStep {
	return []fleetStep{
		{"read the search index", f.search},
		{"first event of each", f.round(cool)},
		{"next event of each", f.round(cool)},
		{"count by a new condition", f.countOutdated},
		{"group a quarter by a condition", f.createGroup},
	}
}

func (f *largeFleet) operatorJobs() []fleetStep {
	return []fleetStep{
		{"raise an alarm on each", f.round(hot)},
		{"acknowledge them", f.acknowledge},
		{"clear them", f.round(cool)},
		{"queue a command for each", f.broadcast},
		{"start a rollout to all", f.rollout},
		{"add all to a group by a job", f.groupJob},
		{"full backup", func(ctx context.Context) error { return f.full(ctx, func() error { return nil }) }},
	}
}

func (f *largeFleet) requests() []fleetStep {
	return []fleetStep{
		{"a page by name", f.page(keepmqapi.ListDevicesQuery{Limit: 50, Sort: "name"})},
		{"a page of a group", f.page(keepmqapi.ListDevicesQuery{Limit: 50, Group: "north"})},
		{"a search", f.search},
		{"a reading of one device", func(ctx context.Context) error {
			_, err := f.query(ctx, fmt.Sprintf(`last_over_time(kw{device=%q}[1h])`, f.anyMeter()))
			return err
		}},
		{"a command to one device", func(ctx context.Context) error {
			return f.api.post(ctx, "/orgs/"+f.org+"/commands", keepmqapi.NewCommand{Name: "ping", Devices: []string{"meter:" + f.anyMeter()}}, new(any))
		}},
		{"the sum of the latest values", f.sum},
		{"the top ten", f.topTen},
	}
}

func (f *largeFleet) anyMeter() string { return simulate.MeterID(rand.IntN(f.size)) } //nolint:gosec // no secret

// query returns the one number that PromQL answers, or NaN if there is none.
func (f *largeFleet) query(ctx context.Context, query string) (float64, error) {
	var answer struct {
		Data struct {
			Result []struct{ Value [2]json.Number }
		}
	}
	err := f.rest.Do(ctx, http.MethodGet, "/orgs/"+f.org+"/prometheus/api/v1/query?query="+url.QueryEscape(query), nil, &answer)
	if err != nil || len(answer.Data.Result) != 1 {
		return math.NaN(), err
	}
	return answer.Data.Result[0].Value[1].Float64()
}

// awaitRecorder sends one more event, and waits for its reading. The recorder works in order, so it then has all earlier ones.
func (f *largeFleet) awaitRecorder(ctx context.Context, celsius float64) error {
	f.markers++
	celsius += float64(f.markers) / 1024
	if err := f.meters.Report(ctx, 0, 1, celsius); err != nil {
		return err
	}
	return pollUntil(ctx, func() (bool, error) {
		channels, err := f.rest.ListChannels(ctx, f.org, keepmqapi.ListChannelsQuery{Device: "meter:" + simulate.MeterID(0)})
		return slices.ContainsFunc(channels.Items, func(c keepmqapi.Channel) bool { return c.Last.Value == celsius }), err
	})
}

// round has each meter report once, and waits until the readings and the alarms are stored.
func (f *largeFleet) round(celsius float64) func(context.Context) error {
	const atOnce = 25_000 // fit into the recorder's queue
	return func(ctx context.Context) error {
		for from := 0; from < f.size; from += atOnce {
			if err := f.meters.Report(ctx, from, min(from+atOnce, f.size), celsius); err != nil {
				return err
			}
			if err := f.awaitRecorder(ctx, celsius); err != nil {
				return err
			}
		}
		return pollUntil(ctx, func() (bool, error) {
			counts, err := f.rest.CountDevices(ctx, f.org, keepmqapi.CountDevicesQuery{})
			if celsius == hot {
				return counts.InAlarm == int64(f.size), err
			}
			return counts.InAlarm == 0, err
		})
	}
}

func (f *largeFleet) page(q keepmqapi.ListDevicesQuery) func(context.Context) error {
	return func(ctx context.Context) error {
		found, err := f.rest.ListDevices(ctx, f.org, q)
		return errors.Join(err, expectCount("devices", int64(len(found.Items)), int(q.Limit)))
	}
}

func (f *largeFleet) search(ctx context.Context) error {
	return f.page(keepmqapi.ListDevicesQuery{Limit: 1, Search: f.anyMeter()})(ctx)
}

func (f *largeFleet) sum(ctx context.Context) error {
	got, err := f.query(ctx, `sum(last_over_time(kw[1h]))`)
	if err != nil {
		return err
	}
	want := 0.0
	for i := range f.size {
		want += simulate.MeterPower(i)
	}
	if math.IsNaN(got) || math.Abs(got-want) > 0.0005 {
		return fmt.Errorf("the sum is %f, want %f", got, want)
	}
	return nil
}

func (f *largeFleet) topTen(ctx context.Context) error {
	found, err := f.rest.ListDevices(ctx, f.org, keepmqapi.ListDevicesQuery{Limit: 10, Type: "meter", Sort: "-channel:kw"})
	if err != nil {
		return err
	}
	highest := 0
	for i := range f.size {
		if simulate.MeterPower(i) > simulate.MeterPower(highest) {
			highest = i
		}
	}
	if len(found.Items) != 10 || found.Items[0].ID != simulate.MeterID(highest) {
		return fmt.Errorf("the top ten do not begin with %s", simulate.MeterID(highest))
	}
	return nil
}

func (f *largeFleet) countOutdated(ctx context.Context) error {
	counts, err := f.rest.CountDevices(ctx, f.org, keepmqapi.CountDevicesQuery{Type: "meter", Where: `firmware != "2.4.0"`})
	return errors.Join(err, expectCount("outdated devices", counts.Total, f.size/10))
}

func (f *largeFleet) createGroup(ctx context.Context) error {
	g, err := f.rest.CreateGroup(ctx, f.org, keepmqapi.NewGroup{ID: "north", Where: `type = "meter" and metadata.region = "north"`})
	if err != nil {
		return err
	}
	err = pollUntil(ctx, func() (done bool, err error) {
		g, err = f.rest.GetGroup(ctx, f.org, g.ID)
		return g.State == "", err
	})
	return errors.Join(err, expectCount("members", g.Devices, f.size/4))
}

func (f *largeFleet) acknowledge(ctx context.Context) error {
	selection := keepmqapi.AlarmSelection{Rule: simulate.MeterRule.Name}
	var count int64
	for {
		done, err := f.rest.AcknowledgeAlarms(ctx, f.org, selection)
		if err != nil {
			return err
		}
		count += done.Count
		if done.Next == "" {
			return expectCount("acknowledged alarms", count, f.size)
		}
		selection.After = done.Next
	}
}

func (f *largeFleet) broadcast(ctx context.Context) error {
	b, err := f.rest.StartCommandBroadcast(ctx, f.org, keepmqapi.NewCommand{Name: "reboot", Type: "meter"})
	if err != nil {
		return err
	}
	err = pollUntil(ctx, func() (done bool, err error) {
		b, err = f.rest.GetCommandBroadcast(ctx, f.org, b.ID)
		return b.State != "queueing", err
	})
	return errors.Join(err, expectCount("queued commands", b.Commands["queued"], f.size))
}

func (f *largeFleet) rollout(ctx context.Context) error {
	const firmware = "firmware"
	artifact := keepmqapi.Artifact{Name: "fw", Version: "2.5.0", Size: int64(len(firmware)), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(firmware)))}
	if _, err := f.rest.PushArtifact(ctx, f.org, artifact, strings.NewReader(firmware)); err != nil {
		return err
	}
	r, err := f.rest.StartRollout(ctx, f.org, keepmqapi.Plan{Artifact: "fw@2.5.0", Type: "meter"})
	if err != nil {
		return err
	}
	err = pollUntil(ctx, func() (done bool, err error) {
		r, err = f.rest.GetRollout(ctx, f.org, r.ID)
		return !r.Choosing, err
	})
	return errors.Join(err, expectCount("devices in the rollout", r.Total, f.size))
}

func (f *largeFleet) groupJob(ctx context.Context) error {
	if _, err := f.rest.CreateGroup(ctx, f.org, keepmqapi.NewGroup{ID: "all"}); err != nil {
		return err
	}
	job, err := f.rest.CreateDeviceJob(ctx, f.org, keepmqapi.NewDeviceJob{Action: "group", Group: "all", Filter: keepmqapi.DeviceFilter{Type: "meter"}})
	if err != nil {
		return err
	}
	err = pollUntil(ctx, func() (done bool, err error) {
		job, err = f.rest.GetDeviceJob(ctx, f.org, job.ID)
		return !job.Ended.IsZero(), err
	})
	return errors.Join(err, expectCount("added devices", job.Done, f.size))
}
