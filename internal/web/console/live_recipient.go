package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
)

// A recipient says whether the device that a command is for can get it. A PUBACK does not:
// the broker also acknowledges a message that has no subscriber.
type recipient struct {
	Text string `json:"text"` // empty: unknown, or the message is no command
	Lost bool   `json:"lost"`
}

const useCommands = "One that you send from the Commands tab of its page waits for it."

// liveRecipient reports to the live page whether the message that it has published can reach its device.
func (s *server) liveRecipient(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	var answer recipient
	name := r.PostFormValue("topic")
	typ, id, ok := profile.DeviceIn(name)
	if ok && org.Profile == records.ProfileIoT2 && strings.HasPrefix(name, "iot-2/type/"+typ+"/id/"+id+"/cmd/") {
		answer, err = s.recipientOf(r.Context(), actor, records.Device{Org: org.ID, Type: typ, ID: id}, r.PostFormValue("qos") != "0")
		if err != nil {
			return err
		}
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(answer)
}

// recipientOf looks at the sessions of a device and of its gateway. queued says that the
// command's QoS lets it wait in an offline session.
func (s *server) recipientOf(ctx context.Context, actor iam.Actor, name records.Device, queued bool) (recipient, error) {
	lost := func(format string, a ...any) (recipient, error) {
		return recipient{Text: "No device received this: " + fmt.Sprintf(format, a...), Lost: true}, nil
	}
	d, err := s.registry.Devices.Device(ctx, actor, name.Org, name.Type, name.ID)
	if err != nil && errs.CodeOf(err) == errs.NotFound {
		return lost("there is no device %s of type %s.", name.ID, name.Type)
	}
	if err != nil {
		return recipient{}, err
	}
	sessions, err := s.sessionsFor(ctx, actor, d)
	if err != nil {
		return recipient{}, err
	}
	var connected, waiting bool
	for _, c := range sessions {
		if c.Connected && c.Subscriptions > 0 {
			return recipient{Text: fmt.Sprintf("Sent. %s is online, and gets it if it subscribes to this command.", d.ID)}, nil
		}
		connected = connected || c.Connected
		waiting = waiting || c.Subscriptions > 0
	}
	switch {
	case waiting && queued:
		return recipient{Text: fmt.Sprintf("%s is offline. The command waits in its session if it subscribes to it.", d.ID)}, nil
	case waiting:
		return lost("%s is offline, and a command with QoS 0 does not wait for it. "+useCommands, d.ID)
	case connected:
		return lost("%s is online, but has no subscriptions.", d.ID)
	case d.Gateway != "" && len(sessions) == 0:
		// The gateway may be outside the person's groups, so its absence proves nothing.
		return recipient{Text: fmt.Sprintf("Sent, but neither %s nor its gateway is among the clients that you can see.", d.ID), Lost: true}, nil
	}
	return lost("%s is offline, and has no session in which a command could wait. "+useCommands, d.ID)
}

// sessionsFor lists the connections and offline sessions of a device and of its gateway.
func (s *server) sessionsFor(ctx context.Context, actor iam.Actor, d records.Device) ([]brokeradmin.Client, error) {
	var sessions []brokeradmin.Client
	for _, owner := range []string{d.Principal().ID, d.Gateway} {
		if owner == "" {
			continue
		}
		query := brokeradmin.ClientQuery{Device: owner, Offline: true}
		found, _, err := s.Broker.ListClients(ctx, actor, d.Org, query, iam.Page{})
		if err != nil {
			return nil, err
		}
		sessions = append(sessions, found...)
	}
	return sessions, nil
}
