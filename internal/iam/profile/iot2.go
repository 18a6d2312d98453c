package profile

import (
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// managed are the topics on which a device speaks to device management, after
// "iotdevice-1/" and, in the organisation, "type/{type}/id/{id}/".
var managed = [...]string{
	"mgmt/manage", "mgmt/unmanage", "device/update/location", "add/diag/errorCodes", "clear/diag/errorCodes",
	"add/diag/log", "clear/diag/log", "notify", "response",
}

// ManagementTopics are those on which device management listens, and nobody else.
const ManagementTopics = "iotdevice-1/#"

// replyTopics are those on which devices reply to commands. Only the server reads them.
const replyTopics = "iot-2/type/+/id/+/cmd/+/reply"

// reportTopics are those on which devices report their state. Only the server reads them.
const reportTopics = "iot-2/type/+/id/+/state/reported"

// iot2 gives spec the rights of id on the standard topics. Retained messages
// are the platform's own there.
func iot2(spec *auth.Spec, id Identity) error {
	var b builder
	var err error
	switch id.Ref.Principal.Kind {
	case auth.Device:
		return device(spec, id.Renews)
	case auth.Gateway:
		b.guard(ManagementTopics, replyTopics, reportTopics)
		err = gateway(spec, &b, id.Attached)
		if typ, dev := spec.Principal.TypeAndID(); err == nil && id.Renews {
			err = certified(spec, &b, part(typ, dev))
		}
		if id.Register {
			spec.Registrable = registrable(&b)
		}
	case auth.Application, auth.Person, auth.System:
		err = application(&b, id)
	default:
		err = errs.E(errs.Denied, "a %v needs topics of the organisation's own, which are turned off", id.Ref.Principal.Kind)
	}
	if err == nil {
		err = b.err
	}
	spec.Rules, spec.Guarded, spec.PerDevice = b.rules, b.guarded, b.perDevice
	return err
}

// device lets a device send events and receive commands. It names them without
// its type and id, which are put in, so that it cannot name another's. One that renews
// may ask for its next certificate.
func device(spec *auth.Spec, renews bool) error {
	typ, id := spec.Principal.TypeAndID()
	if err := checkDevice(typ, id); err != nil {
		return err
	}
	spec.Own = part(typ, id)
	var err error
	if !renews {
		spec.Common, err = devices()
		return err
	}
	if spec.Common, err = certifiedDevices(); err == nil {
		err = asks(spec, spec.Own)
	}
	return err
}

// What every device may do, and what every one that has a certificate may.
var (
	devices          = sync.OnceValues(func() (*auth.Common, error) { return allDevices(false) })
	certifiedDevices = sync.OnceValues(func() (*auth.Common, error) { return allDevices(true) })
)

func allDevices(renew bool) (*auth.Common, error) {
	var b builder
	roots := []string{"iot-2/", "iotdevice-1/", "iotdm-1/"}
	each := part("+", "+")
	b.send(each)
	b.allow("iot-2/"+each+"cmd/+/fmt/+", auth.Subscribe, auth.Receive)
	b.allow("iotdm-1/"+each+"#", auth.Subscribe, auth.Receive)
	b.allow(replyTopics, auth.Publish)
	b.allow("iot-2/"+each+"state/#", auth.Subscribe)
	b.state(each)
	b.guard(ManagementTopics, replyTopics, reportTopics)
	if renew {
		roots = append(roots, certificateRoot)
		b.certificate(each)
	}
	return auth.NewCommon(roots, b.rules, b.guarded), b.err
}

// gateway lets a gateway act for itself and for the devices attached to it. It
// may subscribe for all, and receives what is theirs.
func gateway(spec *auth.Spec, b *builder, attached []string) error {
	b.allow("iot-2/type/+/id/+/cmd/+/fmt/+", auth.Subscribe)
	b.allow("iot-2/type/+/id/+/mon", auth.Subscribe)
	b.allow("iot-2/type/+/id/+/state/#", auth.Subscribe)
	b.allow("iotdm-1/#", auth.Subscribe)
	names := append([]string{spec.Principal.ID}, attached...)
	for _, name := range names {
		typ, id, _ := strings.Cut(name, ":")
		if err := checkDevice(typ, id); err != nil {
			return err
		}
	}
	b.allow("iot-2/"+part(spec.Principal.TypeAndID())+"notify", auth.Subscribe, auth.Receive)
	rules, err := gatewayRules()
	b.perDevice = []auth.DeviceRules{{Devices: nameset.Union{nameset.Of(names...)}, Rules: rules}}
	return err
}

// gatewayRules are what a gateway may do for itself and for each of its devices.
var gatewayRules = sync.OnceValues(func() ([]auth.Rule, error) {
	var b builder
	each := part("+", "+")
	b.send(each)
	b.allow("iot-2/"+each+"cmd/+/fmt/+", auth.Receive)
	b.allow("iot-2/"+each+"cmd/+/reply", auth.Publish)
	b.state(each)
	b.allow("iot-2/"+each+"mon", auth.Receive)
	b.allow("iotdm-1/"+each+"#", auth.Receive)
	return b.rules, b.err
})

// registrable is what a gateway does when it begins to speak for a device.
func registrable(b *builder) []auth.Rule {
	all := builder{}
	all.send(part("+", "+"))
	all.allow("iot-2/"+part("+", "+")+"cmd/+/fmt/+", auth.Subscribe)
	if b.err == nil {
		b.err = all.err
	}
	return all.rules
}

// DeviceIn returns the type and id of the device in a standard topic or filter.
// A wildcard is none.
func DeviceIn(s string) (typ, id string, ok bool) {
	l := strings.SplitN(s, "/", 6)
	if len(l) < 6 || l[1] != "type" || l[3] != "id" || checkDevice(l[2], l[4]) != nil {
		return "", "", false
	}
	return l[2], l[4], true
}

// part returns the levels that stand for a device in the topics of its organisation.
func part(typ, id string) string { return "type/" + typ + "/id/" + id + "/" }

// send allows the topics on which a device, or a gateway for it, speaks.
func (b *builder) send(own string) {
	b.allow("iot-2/"+own+"evt/+/fmt/+", auth.Publish)
	for _, t := range managed {
		b.allow("iotdevice-1/"+own+t, auth.Publish)
	}
}

// state lets a device, or a gateway for it, report its state and receive what is desired.
func (b *builder) state(own string) {
	b.allow("iot-2/"+own+"state/reported", auth.Publish)
	b.allow("iot-2/"+own+"state/delta", auth.Receive)
	b.allow("iot-2/"+own+"state/desired", auth.Receive)
}

// application lets an application, or a person, send and receive events and
// commands of the devices that its rights are for, and receive what the platform
// says about devices and applications. It may subscribe for all devices, and
// receives what is of its own.
func application(b *builder, id Identity) error {
	for _, x := range id.parts() {
		if err := onePart(b, x); err != nil {
			return err
		}
	}
	return nil
}

// onePart is application for rights from one side.
func onePart(b *builder, x Part) error {
	r := x.Rights
	each := b // takes the rules that hold for each of its devices
	if r.Limited {
		each = &builder{}
	}
	for _, x := range []struct {
		publish, receive rbac.Permission
		levels           string
	}{
		{rbac.EventPublish, rbac.EventReceive, "evt/+/fmt/+"},
		{rbac.CommandPublish, rbac.CommandReceive, "cmd/+/fmt/+"},
	} {
		filter := "iot-2/" + part("+", "+") + x.levels
		if r.Set.Has(x.receive) {
			b.allow(filter, auth.Subscribe)
			each.allow(filter, auth.Receive)
		}
		if r.Set.Has(x.publish) {
			each.allow(filter, auth.Publish)
		}
	}
	monitor(b, each, r)
	if r.Limited {
		b.perDevice = append(b.perDevice, auth.DeviceRules{Devices: x.Devices, Rules: each.rules, AlarmDetails: r.Set.Has(rbac.AlertRead)})
	}
	return each.err
}

// monitor lets an application receive what the platform says.
func monitor(b, each *builder, r rbac.Rights) {
	if r.Set.Has(rbac.MonitorReceive) {
		b.allow("iot-2/"+part("+", "+")+"mon", auth.Subscribe)
		each.allow("iot-2/"+part("+", "+")+"mon", auth.Receive)
		if !r.Limited {
			b.allow("iot-2/app/+/mon", auth.Subscribe, auth.Receive)
		}
	}
	if !r.Set.Has(rbac.EventReceive) {
		return
	}
	for _, levels := range [...]string{"intf/+/evt/state", "err/data", "alarm"} {
		b.allow("iot-2/"+part("+", "+")+levels, auth.Subscribe)
		each.allow("iot-2/"+part("+", "+")+levels, auth.Receive)
	}
	if r.Limited {
		return
	}
	for _, f := range [...]string{
		"iot-2/intf/+/rule/+/evt/trigger",
		"iot-2/intf/+/rule/+/err/data",
		"iot-2/thing/type/+/id/+/intf/+/evt/state",
		"iot-2/thing/type/+/id/+/err/data",
	} {
		b.allow(f, auth.Subscribe, auth.Receive)
	}
}

// scale makes the connections of a scalable application share what they
// subscribe to. The group is one that no client can name: it has a slash.
func scale(spec *auth.Spec) error {
	c, err := ParseClientID(spec.Client)
	if err != nil {
		return err
	}
	if c.Kind != auth.Application || c.Org != spec.Principal.Org {
		return errs.E(errs.Denied, "the client id does not name an application of the organisation")
	}
	if c.Scalable {
		spec.Shared = "A/" + c.App
		spec.Separate = c.Instance == ""
	}
	return nil
}
