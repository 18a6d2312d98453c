package history

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

const recordedOrg auth.OrgID = "ours00"

// A recording is an organisation with its own topics, whose history is on.
type recording struct {
	*Service
	t     *testing.T
	local engine.Engine
	base  *registrytest.Fixture
	quota atomic.Int64
	acks  sync.WaitGroup
}

// newRecording starts one. With remote, the recorder reaches the engine over a link, as in a cluster.
func newRecording(t *testing.T, remote bool) *recording {
	local := remotetest.Open(t)
	h := &recording{t: t, local: local}
	h.quota.Store(math.MaxInt64)
	root := iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}
	ctx := t.Context()
	base := registrytest.New(t)
	h.base = base
	db, log, ring := base.DB, base.Log, base.Ring
	r := base.Registry
	_, err := r.Orgs.CreateOrg(ctx, root, records.Org{ID: recordedOrg, Profile: records.ProfilePlain})
	require.OK(t, err)
	quota := func(context.Context, auth.OrgID) (int64, error) { return h.quota.Load(), nil }
	readings, err := tsdb.Open(tsdb.Options{Dir: t.TempDir(), Log: log,
		Sealer: func(ctx context.Context, org auth.OrgID) (tsdb.Sealer, error) { return ring.Sealer(ctx, org) },
		Quota:  quota})
	require.OK(t, err)
	t.Cleanup(func() { require.OK(t, readings.Close()) })

	events := h.local
	if remote {
		events = remotetest.Serve(t, local).Client(t)
	}
	h.Service = New(Config{DB: db, Access: r.Access, Devices: r.Devices, Engine: events, Store: readings, Quota: quota, Log: log,
		Alerts:  alert.New(alert.Config{DB: db, Ring: ring, Access: r.Access, Certificates: r.Certificates, Members: r.Members, People: r.People, Log: log}),
		Observe: func(context.Context, auth.OrgID, []tsdb.Reading) error { return nil }})
	t.Cleanup(h.stop)
	_, err = h.Configure(ctx, root, recordedOrg, Change{Enabled: new(true)})
	require.OK(t, err)
	return h
}

// publish does not wait for the acknowledgement.
func (h *recording) publish(name string, qos byte, payload string) {
	to, err := topic.ParseName(name)
	require.OK(h.t, err)
	h.acks.Add(1)
	m := &engine.Message{Org: recordedOrg, Topic: to, QoS: qos, Payload: []byte(payload), From: auth.Principal{Org: recordedOrg, Kind: auth.User, ID: "u"}}
	h.local.Publish(h.t.Context(), m, func(err error) {
		if err != nil {
			h.t.Error(err)
		}
		h.acks.Done()
	})
}

// finish waits until all is recorded, and stops the recorder, which sends its last notices.
func (h *recording) finish() {
	h.publish("end", 1, " ")
	h.acks.Wait()
	require.Eventually(h.t, time.Minute, "the recorder's queue is empty", func() bool {
		stats, err := h.local.Stats(h.t.Context(), owner(recordedOrg))
		require.OK(h.t, err)
		return stats.Queued == 0
	})
	h.stop()
}

// values returns the values of all channels of a source, channel by channel.
func (h *recording) values(source string) (all []string) {
	names, err := h.Store.Names(h.t.Context(), recordedOrg, source)
	require.OK(h.t, err)
	for _, name := range names {
		_, err := h.Store.Read(h.t.Context(), recordedOrg, name, func(v tsdb.View) error {
			return v.Readings(0, math.MaxInt64, func(points []tsdb.Point) error {
				for _, p := range points {
					value := p.Text
					if value == "" {
						value = reading.FormatNumber(p.Sum, p.Residue)
					}
					all = append(all, value)
				}
				return nil
			})
		})
		require.OK(h.t, err)
	}
	return all
}

// reported returns the alerts as "rule subject: summary", and how many values they say were left out.
func (h *recording) reported() (alerts []string, lost int) {
	ctx := store.ForOrg(h.t.Context(), string(recordedOrg))
	require.OK(h.t, sealed.Unseal(ctx, h.DB))
	require.OK(h.t, h.DB.View(ctx, func(tx *store.Tx) (err error) {
		alerts, err = store.Column[string](ctx, tx, `SELECT rule || ' ' || subject || ': ' || summary FROM alert WHERE org = $1`, recordedOrg)
		return err
	}))
	for _, a := range alerts {
		_, summary, _ := strings.Cut(a, "): ")
		count, _, _ := strings.Cut(summary, " left out")
		n, _ := strconv.Atoi(count)
		lost += n
	}
	return alerts, lost
}

// randomEvent returns a payload with the unique number id, the values in it that can be
// stored, and the number of those that cannot.
func randomEvent(t *testing.T, random *rand.Rand, id int) (payload string, good []string, bad int) {
	n := strconv.Itoa(id)
	big := strconv.FormatUint(1<<63+uint64(id), 10)
	second := time.Now().Unix() - random.Int64N(3)
	switch random.IntN(12) {
	case 0:
		return "+000" + n, []string{"+000" + n}, 0
	case 1:
		return "state " + n, []string{"state " + n}, 0
	case 2:
		return fmt.Sprintf(`{"ts":%d,"a":%s,"b":NaN}`, second, big), []string{big}, 1
	case 3:
		return fmt.Sprintf(`{"Time":%d%06d,"a":" %s","b":%q}`, second, random.IntN(4), n, strings.Repeat("x", reading.MaxText+1)), []string{n}, 1
	case 4:
		return fmt.Sprintf(`[{"ts":1,"a":%s},{"ts":2,"a":%s}]`, n, n), []string{n, n}, 0
	case 5:
		return fmt.Sprintf(`[{"n":"a","v":%s,"t":-1},{"n":"b","vd":"aGk"}]`, n), []string{n}, 1
	case 6:
		return fmt.Sprintf("m,k=v a=%su %d\nm a=\n", big, second), []string{big}, 1
	case 7:
		b, err := cbor.Marshal(map[string]any{"a": id, "b": []byte{1}, "c": math.Inf(1)})
		require.OK(t, err)
		return string(b), []string{n}, 2
	case 8:
		return `{"a":` + n, nil, 1
	case 9:
		return fmt.Sprintf(`{%q:[1,2],"a":%s}`, strings.Repeat("k", 201), n), []string{n}, 2
	case 10:
		return fmt.Sprintf(`{"ts":%d,"a":%s}`, second, n), []string{n}, 0
	}
	return "7", []string{"7"}, 0
}

// Every value is stored as it was sent, or its owner is told that it was left out.
func TestStoredPlusReportedIsSent(t *testing.T) {
	for name, quota := range map[string]int64{"with room": math.MaxInt64, "beyond the quota": 1024} {
		t.Run(name, func(t *testing.T) {
			h, random := newRecording(t, false), rand.New(rand.NewPCG(1, 38))
			h.quota.Store(quota)
			var storable []string
			sent := 0
			for id := range 5000 {
				if id == 2500 && quota < math.MaxInt64 { // from here on, no older readings can give way
					require.Eventually(t, time.Minute, "the quota is reached", func() bool { return h.bytes(recordedOrg) > 4*quota })
					_, err := h.Store.Thin(t.Context(), recordedOrg, tsdb.Thinning{Exhausted: true})
					require.OK(t, err)
				}
				payload, good, bad := randomEvent(t, random, 100+id)
				h.publish(fmt.Sprint("site/", random.IntN(30)), byte(random.IntN(2)), payload)
				storable = append(storable, good...)
				sent += len(good) + bad
			}
			h.finish()

			stored := h.values("")
			alerts, lost := h.reported()
			if len(stored)+lost != sent || len(alerts) > 2*maxNotices {
				t.Errorf("%d stored + %d reported in %d alerts, of %d sent", len(stored), lost, len(alerts), sent)
			}
			slices.Sort(stored)
			slices.Sort(storable)
			full := slices.ContainsFunc(alerts, func(a string) bool { return strings.HasPrefix(a, "history.full") })
			if limited := quota < math.MaxInt64; full != limited || !limited && !slices.Equal(stored, storable) {
				t.Errorf("%d values are stored of %d, or they differ; full: %v", len(stored), len(storable), full)
			}
		})
	}
}

func TestBurstKeepsItsOrderAcrossQoS(t *testing.T) {
	for name, remote := range map[string]bool{"in one process": false, "over a link": true} {
		t.Run(name, func(t *testing.T) {
			h, random := newRecording(t, remote), rand.New(rand.NewPCG(2, 38))
			var want []string
			var qos byte
			for i := range 10_000 {
				if random.IntN(1+i/500) == 0 { // ever longer runs
					qos = 1 - qos
				}
				want = append(want, strconv.Itoa(i))
				h.publish("valve", qos, want[i])
			}
			h.finish()
			got := h.values("valve")
			for i := range min(len(got), len(want)) {
				if got[i] != want[i] {
					t.Fatalf("reading %d is %s", i, got[i])
				}
			}
			if len(got) != len(want) {
				t.Errorf("%d of %d readings are stored", len(got), len(want))
			}
		})
	}
}

// influxdb #4150 and #23804 overwrite the first value without a word.
func TestValuesAtOneTime(t *testing.T) {
	h, now := newRecording(t, false), time.Now().Unix()
	for source, values := range map[string]string{"resent": "1 1 0 0", "bounced": "1 0 1"} {
		for value := range strings.FieldsSeq(values) {
			h.publish(source, 1, fmt.Sprintf(`{"ts":%d,"open":%s}`, now, value))
		}
	}
	for range 3 {
		h.publish("camera", 1, "\xff\xd8\xff\xe0")
	}
	h.finish()
	if resent, bounced := h.values("resent"), h.values("bounced"); fmt.Sprint(resent, bounced) != "[1 0] [0 1]" {
		t.Errorf("stored: %v and %v", resent, bounced)
	}
	alerts, _ := h.reported()
	slices.Sort(alerts)
	if len(alerts) != 2 || !strings.Contains(alerts[0], "bounced (repeat)") ||
		!strings.Contains(alerts[1], "camera (format): 3 left out") || !strings.HasSuffix(alerts[1], "line protocol.") {
		t.Errorf("alerts: %q", alerts)
	}
}

func TestWarningBeforeTheQuota(t *testing.T) {
	h := newRecording(t, false)
	h.publish("hall", 1, "21.5")
	h.finish()
	require.OK(t, h.tend(t.Context(), true))
	used, err := h.Store.Bytes(t.Context(), recordedOrg)
	require.OK(t, err)
	for _, c := range []struct{ percent, alerts int }{{75, 0}, {85, 1}} {
		h.quota.Store(used * 100 / int64(c.percent))
		require.OK(t, h.tend(t.Context(), true))
		require.OK(t, h.makeRoom(t.Context()))
		if alerts, _ := h.reported(); len(alerts) != c.alerts {
			t.Errorf("at %d%%: %q", c.percent, alerts)
		}
	}
}
