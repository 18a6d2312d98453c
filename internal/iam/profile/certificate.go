package profile

import (
	"errors"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// The topics on which a device asks for its certificate, as it names them. No
// wildcard at the beginning of a filter matches them.
const (
	certificateRoot    = "$keepmq/"
	certificateRequest = "certificate/request" // it publishes its request there
	certificateAnswer  = "certificate"         // and subscribes here before
)

// certified lets the device that stands in own ask for its certificate, and have
// the answer to itself.
func certified(spec *auth.Spec, b *builder, own string) error {
	spec.Rewrites = append(spec.Rewrites, auth.Rewrite{Client: certificateRoot, Org: certificateRoot + own})
	b.certificate(own)
	return asks(spec, own)
}

// certificate allows what certified is about.
func (b *builder) certificate(own string) {
	b.allow(certificateRoot+own+certificateRequest, auth.Publish)
	b.allow(certificateRoot+own+certificateAnswer, auth.Subscribe, auth.Receive)
}

// asks has what the device that stands in own publishes to ask for a certificate
// answered.
func asks(spec *auth.Spec, own string) error {
	request, err := topic.ParseName(certificateRoot + own + certificateRequest)
	if err != nil {
		return err
	}
	answer, err := topic.ParseName(certificateRoot + own + certificateAnswer)
	spec.Questions = append(spec.Questions, auth.Question{Topic: request, Answer: answer})
	return err
}

// Enrolling returns the grant of a device that has nothing but an enrolment token:
// it asks for its certificate, and does nothing else. Each of its connections has a
// session of its own, so that what waits for the device itself stays where it is.
func Enrolling(id Identity) (*auth.Grant, error) {
	typ, dev := id.Ref.Principal.TypeAndID()
	if k := id.Ref.Principal.Kind; k != auth.Device && k != auth.Gateway {
		return nil, errs.E(errs.Denied, "a %v has no certificate", k)
	}
	if err := checkDevice(typ, dev); err != nil {
		return nil, err
	}
	spec := auth.Spec{Ref: id.Ref, Separate: true, OrgLimits: id.OrgLimits, TypeLimits: id.TypeLimits}
	var b builder
	err := certified(&spec, &b, part(typ, dev))
	if err = errors.Join(err, b.err); err != nil {
		return nil, err
	}
	spec.Rules = b.rules
	return auth.NewGrant(spec), nil
}
