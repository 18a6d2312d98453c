package broker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A client whose messages are dropped often looks healthy, and many libraries ignore a reason code.
// So Config.Dropped is told of each such message, whatever its QoS, and the owner gets an alert.

// maxDropText bounds the bytes of a topic or a client id in a refusal.Drop.
const maxDropText = 200

const malformedRemedy = "Correct the topic or the message that the client sends."

// reportDrop completes d with the client's names, and passes it on. It does not wait.
func (c *conn) reportDrop(d refusal.Drop) {
	if c.b.cfg.Dropped == nil {
		return
	}
	d.Org, d.Principal = string(c.id.Owner.Org), c.id.Owner.String()
	d.Client, d.Topic = safetext.Ellipsis(c.name, maxDropText), safetext.Ellipsis(d.Topic, maxDropText)
	c.b.cfg.Dropped(d)
}

// reportRefused reports a message of the client that was refused with err. resent says that
// the client keeps the message if the server fails, as it does with QoS 1 and 2.
func (c *conn) reportRefused(topic string, resent bool, err error) {
	remedy := c.remedyFor(topic, err)
	switch {
	case topic == "": // a request to KeepMQ, and no event
		return
	case auth.IsBridgeState(topic): // every Mosquitto bridge sends it by default, and it carries no data
		return
	case errors.Is(err, engine.ErrDiskFull): // it concerns all clients, and has an alert of its own
		return
	case remedy == "" && (resent || c.ending.Load() || errors.Is(err, engine.ErrLost)):
		return
	case remedy == "":
		remedy = "Send with QoS 1, so that the client repeats a message which the server could not take."
	}
	c.reportDrop(refusal.Drop{Topic: topic, Reason: reasonOf(err), Remedy: remedy})
}

// remedyFor says what the owner can do about a refused message. It returns "" if the server has failed.
func (c *conn) remedyFor(topic string, err error) string {
	limit, _, isOwn := ownLimit(err)
	_, _, isLimit := quota.ExceededBy(err)
	code := errs.CodeOf(err)
	switch {
	case isOwn:
		return c.raiseRemedy("VALUE", limit)
	case isLimit, errors.Is(err, engine.ErrQueueFull):
		return "Connect the receiver whose queue is full, or delete its session. keepmq queue list names it."
	case code == errs.Exhausted:
		return "An administrator of the server can raise that limit with keepmq limit set."
	case errors.Is(err, eventschema.ErrInvalid):
		return "Correct the payload, or the schema of the device's type."
	case code == errs.Denied && c.id.Owner.Kind == auth.Gateway:
		return gatewayRemedy(c.id.Owner.ID, topic)
	case code == errs.Denied:
		return "Allow the client to publish there, or correct what it sends. keepmq explain refusals has the details."
	case code == errs.Invalid, errors.As(err, new(*mqtt.Error)):
		return malformedRemedy
	}
	return ""
}

// raiseRemedy returns the command that raises limits, in the layer that holds the first of them for this client.
func (c *conn) raiseRemedy(value string, limits ...quota.Limit) string {
	who, command := "an administrator of the server", "keepmq limit set --org "+string(c.id.Owner.Org)
	ofOrg := c.grant.Load().OrgLimits(c.b.cfg.Limits)
	if c.limits.Load().Get(limits[0]) < ofOrg.Get(limits[0]) {
		who = "the organisation"
		if c.id.Owner.Kind == auth.Application {
			command += " --all applications"
		} else {
			command += " --type " + c.id.Owner.LimitGroup()
		}
	}
	for _, l := range limits {
		command += fmt.Sprintf(" %s=%s", l, value)
	}
	return fmt.Sprintf("Send less, or have %s raise the limit: %s.", who, command)
}

// gatewayRemedy returns the remedy for a gateway that may not publish on a topic. The reason does not
// say whether the device exists, because the gateway reads it too.
func gatewayRemedy(gateway, topic string) string {
	levels := strings.Split(topic, "/")
	namesDevice := len(levels) > 5 && levels[1] == "type" && levels[3] == "id" &&
		auth.CheckName("", levels[2]) == nil && auth.CheckName("", levels[4]) == nil
	if !namesDevice || levels[2]+":"+levels[4] == gateway {
		return malformedRemedy
	}
	return fmt.Sprintf("A gateway sends only for enabled devices that are attached to it. See keepmq device show %[1]s. "+
		"If that exists, run keepmq device attach %[1]s %[2]s, and otherwise keepmq device create %[1]s --gateway %[2]s.", levels[2]+":"+levels[4], gateway)
}

// reportTooLarge reports a packet above client.packet, if it is a message. begin is the part of it that has arrived.
func (c *conn) reportTooLarge(begin []byte) {
	if len(begin) < 2 || mqtt.Type(begin[0]>>4) != mqtt.PUBLISH {
		return
	}
	length, n := binary.Uvarint(begin[1:]) // the same encoding as MQTT's Variable Byte Integer
	if n <= 0 {
		return
	}
	size := uint64(1+n) + length
	const mib = 1 << 20
	room := min((size+size/2+mib-1)/mib*mib, 256*mib-1) // such messages are often lists that grow
	c.reportDrop(refusal.Drop{
		Topic:  topicOf(begin[1+n:]),
		Reason: fmt.Sprintf("it has %d bytes and %s is %d, so the connection was closed", size, quota.ClientPacket, c.maxPacket),
		Remedy: c.raiseRemedy(strconv.FormatUint(room, 10), quota.ClientPacket, quota.ClientPayload),
	})
}

// reportMalformed reports a PUBLISH that has ended the connection, if that was because it breaks a rule of MQTT.
func (c *conn) reportMalformed(body []byte, err error) {
	if broken, ok := errors.AsType[*mqtt.Error](err); ok {
		c.reportDrop(refusal.Drop{Topic: topicOf(body), Reason: broken.Msg + ", so the connection was closed", Remedy: malformedRemedy})
	}
}

// topicOf returns the topic at the start of a PUBLISH's body, which may be incomplete or malformed.
func topicOf(body []byte) string {
	if len(body) < 2 {
		return ""
	}
	length, name := int(binary.BigEndian.Uint16(body)), body[2:]
	if len(name) < length {
		return string(name) + "…"
	}
	return string(name[:length])
}

// reportNotReceived reports a QoS 0 message that found no room on its way to the client. m is nil if it is not known.
func (c *conn) reportNotReceived(m *engine.Message) {
	d := refusal.Drop{Outbound: true, Reason: "the client reads more slowly than its messages arrive",
		Remedy: fmt.Sprintf("Subscribe to less, use QoS 1 and a persistent session, or raise the limit %s.", quota.ClientOutbound)}
	if m != nil {
		d.Topic = c.grant.Load().Present(m.Topic)
	}
	c.reportDrop(d)
}

// reportAboveMaximum reports a message that is larger than the client accepts.
func (c *conn) reportAboveMaximum(topic string, size int) {
	c.reportDrop(refusal.Drop{Outbound: true, Topic: topic,
		Reason: fmt.Sprintf("it has %d bytes, and the client has stated a Maximum Packet Size of %d", size, c.clientMax),
		Remedy: "Raise that size in the client's settings, or send smaller messages."})
}
