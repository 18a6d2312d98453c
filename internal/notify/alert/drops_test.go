package alert

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func (w *world) drop(client, topic string) {
	w.NoteDrop(refusal.Drop{Org: string(w.org), Principal: "user:" + client, Client: "id-" + client, Topic: topic,
		Reason: "it is forbidden", Remedy: "Allow it."})
}

// endMinute raises what is due, and returns all alerts, the latest first.
func (w *world) endMinute(t *testing.T) []Alert {
	t.Helper()
	require.OK(t, w.raiseDrops(t.Context(), true))
	w.move(time.Minute)
	all, err := w.Alerts(t.Context(), w.admin, w.org, "", "", 100)
	require.OK(t, err)
	return all
}

func TestLastingDropsAreOneAlertADay(t *testing.T) {
	w := newWorld(t, nil)
	var all []Alert
	for range 3 {
		for i := range 1000 {
			w.drop("plug", fmt.Sprint("t/", i%5))
		}
		all = w.endMinute(t)
		w.move(2 * time.Hour)
	}
	const want = `A message from user:plug (client id "id-plug") on the topic "t/2" was dropped: it is forbidden. Allow it. Other messages`
	if len(all) != 1 || all[0].Subject != "user:plug" || !strings.Contains(all[0].Summary, want) {
		t.Fatalf("%+v", all)
	}
	w.move(day)
	if all := w.endMinute(t); len(all) != 1 {
		t.Errorf("without a drop: %+v", all)
	}
	w.drop("plug", "t/0")
	if all := w.endMinute(t); len(all) != 2 {
		t.Errorf("on the next day: %+v", all)
	}
}

func TestDropsOfAFleetShareAnAlert(t *testing.T) {
	w := newWorld(t, nil)
	var all []Alert
	for minute := range 3 {
		for i := range 1000 {
			w.drop(fmt.Sprint(minute, "-", i), "t")
		}
		all = w.endMinute(t)
	}
	if len(all) > maxDropAlerts+1 {
		t.Errorf("there are %d alerts", len(all))
	}
	w.drop("newcomer", "t")
	if all := fmt.Sprint(w.endMinute(t)); !strings.Contains(all, furtherClients+" A message from user:newcomer") {
		t.Errorf("the latest client is not named: %s", all)
	}
}

func TestErasureFindsADeviceInADroppedTopic(t *testing.T) {
	w := newWorld(t, nil)
	w.drop("one", `iot-2/type/meter/id/m1/evt/"x"/fmt/json`)
	w.drop("other", "site/m11/data")
	w.endMinute(t)
	ctx := store.ForOrg(t.Context(), string(w.org))
	require.OK(t, w.DB.Update(ctx, func(tx *store.Tx) error {
		gone := records.Tombstone{Source: "meter:m1", Deleted: w.time().UnixMilli(), Erased: true}
		const q = `INSERT INTO device_tombstone (org, source, deleted_at, erased_at) VALUES ($1, $2, $3, $3)`
		if err := store.Exec(ctx, tx, q, w.org, gone.Source, gone.Deleted); err != nil {
			return err
		}
		return DeleteAbout(ctx, tx, w.org, []records.Tombstone{gone})
	}))
	if all := w.endMinute(t); len(all) != 1 || all[0].Subject != "user:other" {
		t.Errorf("%+v", all)
	}
}

func TestDropOutlastsAFailedWrite(t *testing.T) {
	w := newWorld(t, nil)
	w.drop("plug", "t")
	failing, cancel := context.WithCancel(t.Context())
	cancel()
	if w.raiseDrops(failing, true) == nil {
		t.Fatal("the write has not failed")
	}
	if all := w.endMinute(t); len(all) != 1 {
		t.Errorf("%+v", all)
	}
}
