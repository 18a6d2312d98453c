//go:build linux

package scenario

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// maxRevocation is the promise.
const maxRevocation = time.Second

// A revocation disables a user whose clients keep trying.
type revocation struct {
	user        *user
	asked, done time.Duration // done is never without a confirmation
	// served is the latest moment at which something began that a client then got: a login, an acknowledgement or a message.
	served time.Duration
	over   bool
}

func (o *org) revokeInTurn(victims []*user) {
	for _, u := range victims {
		v := &revocation{user: u, done: never}
		o.revocations = append(o.revocations, v)
		for i := range 2 {
			o.startClient(func() { v.keepTrying(fmt.Sprint(u.name, "-", i)) })
		}
		time.Sleep(2 * time.Second)
		time.Sleep(o.pause(20 * time.Second))
		v.asked = o.now()
		o.mustAdmin("user", "disable", u.name, "--org", o.id)
		v.done = o.now()
		u.record("is revoked")
		time.Sleep(8 * time.Second)
		v.over = true
		if o.ending {
			return
		}
	}
}

func (v *revocation) keepTrying(id string) {
	for u := v.user; !v.over; time.Sleep(v.retryPause()) {
		began := u.now()
		if c := u.connect(mqtt.Connect{ClientID: id, CleanStart: true}); c != nil {
			v.served = max(v.served, began)
			v.use(c)
			c.close()
		}
	}
}

// retryPause is short just after the revocation, when replicas may not have it yet.
func (v *revocation) retryPause() time.Duration {
	if v.asked != 0 && v.user.now() < v.asked+2*time.Second {
		return rand.N(time.Second)
	}
	return rand.N(4 * time.Second)
}

func (v *revocation) use(c *conn) {
	c.subscribe(dataTopic(0), 0)
	var sent []time.Duration // by packet identifier, from 1
	for due := c.now(); !v.over; {
		packet, open := c.next(due)
		if !open {
			return
		}
		switch p := packet.(type) {
		case nil:
			sent, due = append(sent, c.now()), c.now()+time.Second
			c.send(&mqtt.Publish{PacketID: uint16(len(sent)), QoS: 1, Topic: []byte("alive")})
		case *mqtt.Ack:
			if p.Code < 0x80 {
				v.served = max(v.served, sent[p.PacketID-1])
			}
		case *mqtt.Publish:
			if m := c.messageOf(string(p.Topic), string(p.Payload)); m != nil {
				v.served = max(v.served, m.sent)
			}
		}
	}
}

func (o *org) checkRevocations() (found []string) {
	for _, v := range o.revocations {
		if v.served > v.done+maxRevocation && !o.inGap(v.asked, v.done) {
			found = append(found, fmt.Sprintf("revocation: %v was served at %.3f, and revoked at %.3f", v.user, v.served.Seconds(), v.done.Seconds()))
		}
	}
	return found
}
