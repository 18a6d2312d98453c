package connevents

import (
	"encoding/json"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Notice returns the message that tells a gateway that it may not publish on, or
// subscribe to, the topic of a device; nil for other clients and topics. It is kept for
// the gateway like a command.
func Notice(who auth.Principal, client string, a auth.Action, about string, err error) *engine.Message {
	typ, id, ok := profile.DeviceIn(about)
	if who.Kind != auth.Gateway || !ok {
		return nil
	}
	gatewayType, gatewayID := who.TypeAndID()
	n, bad := topic.ParseName("iot-2/type/" + gatewayType + "/id/" + gatewayID + "/notify")
	if bad != nil {
		return nil
	}
	text, bad := json.Marshal(struct {
		Request, Time, Topic, Type, Id, Client string
		RC                                     int
		Message                                string
	}{a.String(), format(time.Now()), about, typ, id, client, notAuthorized, errs.Message(err)})
	if bad != nil {
		return nil
	}
	return &engine.Message{Org: who.Org, Topic: n, Payload: text, QoS: 1, From: self(who.Org)}
}
