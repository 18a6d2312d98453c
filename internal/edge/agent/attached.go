package agent

import (
	"encoding/json"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/edge/link"
)

// refusedRetryDelay is how long after a refusal a gateway tries again to publish for a device.
const refusedRetryDelay = 10 * time.Second

// spoolSource returns the source of a record. For a reading of an attached device, the source
// starts with the device's name, as in "meter:m-17/hall".
func spoolSource(device, source string) string {
	if device == "" {
		return source
	}
	return device + "/" + source
}

// splitSource reverses spoolSource.
func splitSource(s string) (device, source string) {
	device, source, attached := strings.Cut(s, "/")
	if !attached {
		return "", s
	}
	return device, source
}

// attachedEvent returns the topic and the payload of a reading for an attached device. The
// payload loses its field "source", which would become part of each channel's name.
func attachedEvent(device, source string, payload []byte) (string, []byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(payload, &fields); err != nil {
		return "", nil, err
	}
	delete(fields, "source")
	payload, err := json.Marshal(fields)
	typ, id, _ := strings.Cut(device, ":")
	return Identity{Class: gatewayClass, Type: typ, ID: id}.topic(source), payload, err
}

// refusedDevices are the devices for which the server does not let this gateway publish.
// Meanwhile their readings are published as the gateway's own, so that they are not lost and do not
// delay other readings. The zero value is ready for use.
type refusedDevices struct {
	mu  sync.Mutex // guards all
	all map[string]refusedPeriod
}

type refusedPeriod struct{ since, last time.Time }

// note records the server's answer to a reading for a device.
func (r *refusedDevices) note(device string, refused bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !refused {
		delete(r.all, device)
		return
	}
	if r.all == nil {
		r.all = map[string]refusedPeriod{}
	}
	period, known := r.all[device]
	period.last = time.Now()
	if !known {
		period.since = period.last
	}
	r.all[device] = period
}

// lately reports whether it is too early to try the device again.
func (r *refusedDevices) lately(device string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.all[device].last) < refusedRetryDelay
}

// forget makes the gateway try all devices again.
func (r *refusedDevices) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.all)
}

// problem returns the problem of a source whose device is refused.
func (r *refusedDevices) problem(source, device string) (p link.EdgeProblem, refused bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	period, refused := r.all[device]
	return link.EdgeProblem{Source: source, Place: "device " + device, Since: period.since.UTC(),
		Problem: "the gateway may not publish for this device, so the readings go into its own history; create the device, and attach it to the gateway"}, refused
}
