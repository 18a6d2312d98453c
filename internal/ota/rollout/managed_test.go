package rollout

import (
	"encoding/json"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// says gives device management a message of a managed device.
func (w *world) says(i int, about, payload string) {
	w.t.Helper()
	name, err := topic.ParseName(fmt.Sprintf("%stype/pump/id/%d/%s", mgmt.Root, i, about))
	require.OK(w.t, err)
	_, err = w.Manage.Admit(w.t.Context(), &engine.Message{Org: w.org, Topic: name, From: w.device(i), Payload: []byte(payload)})
	require.OK(w.t, err)
}

// manages is what a managed device says after each start. Without a version, it names none.
func (w *world) manages(i int, version string) {
	w.t.Helper()
	info := ""
	if version != "" {
		info = fmt.Sprintf(`, "deviceInfo": {"fwVersion": %q}`, version)
	}
	w.says(i, "mgmt/manage", `{"d": {"supports": {"firmwareActions": true}`+info+`}}`)
}

// A question is what device management wants from a device now.
type question struct {
	id, action, version string
	stage               int // 0: take the firmware's details, 1: say how it is, 2: begin
}

// asked returns the question that is due to be sent to a device, if any.
func (w *world) asked(i int) (question, bool) {
	const q = `SELECT t.asked, r.action, r.parameters, t.stage FROM management_target t JOIN management_request r ON r.org = t.org AND r.id = t.request
		WHERE t.org = $1 AND t.device = $2 AND t.status = 1 AND t.send_at > 0`
	fields := func(x *question) []any { return []any{&x.id, &x.action, &x.version, &x.stage} }
	all, err := store.Collect(store.ForAll(w.t.Context()), w.DB, fields, q, w.org, fmt.Sprint(i))
	require.OK(w.t, err)
	if len(all) == 0 {
		return question{}, false
	}
	var parameters []mgmt.Parameter
	require.OK(w.t, json.Unmarshal([]byte(all[0].version), &parameters))
	for _, p := range parameters {
		if p.Name == "version" {
			all[0].version = p.Value
		}
	}
	return all[0], true
}

func firmwareState(state, updateStatus int) string {
	return fmt.Sprintf(`"d": {"fields": [{"field": "mgmt.firmware", "value": {"state": %d, "updateStatus": %d}}]}`, state, updateStatus)
}

func (w *world) notifies(i, state, updateStatus int) {
	w.says(i, "notify", "{"+firmwareState(state, updateStatus)+"}")
}

// obeys answers as an idle managed device does, and downloads what it is told to. It returns the version that
// it has then begun to install, or "".
func (w *world) obeys(i int) string {
	w.t.Helper()
	state := 0
	for range 12 {
		q, ok := w.asked(i)
		if !ok {
			w.after(0, "")
			q, ok = w.asked(i)
		}
		if !ok {
			return ""
		}
		w.says(i, "response", fmt.Sprintf(`{"rc": 200, "reqId": %q, %s}`, q.id, firmwareState(state, 0)))
		switch {
		case q.stage != 2:
		case q.action == mgmt.FirmwareUpdate:
			w.notifies(i, state, 1)
			return q.version
		case w.fetch(i, q.version) == nil:
			state = 2
			w.notifies(i, state, 0)
		default:
			w.notifies(i, 0, 6)
		}
	}
	return ""
}
