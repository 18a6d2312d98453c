//go:build linux

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

const (
	// withinGrace is well within the default of mqtt.will_grace.
	withinGrace = 20 * time.Second
	// clockError is how far the time that the nodes agree on may be off.
	clockError = 2 * time.Second
	// settled is how long after a fault its effects may last.
	settled = 5 * time.Second
)

// A will is that of one attempt to connect.
type will struct {
	name     string
	next     *will // of the same client's next attempt
	delay    time.Duration
	began    time.Duration
	accepted time.Duration // or never
	alive    time.Duration // the connection still worked after this
	ended    time.Duration

	disconnected bool          // the client sent DISCONNECT
	undisturbed  bool          // no fault came near that
	cut          time.Duration // when its node was killed or sent it elsewhere, or never
	published    []time.Duration
}

// leaveWills plays one device after the other. Each connects a few times, and then stays away for good.
func (u *user) leaveWills() {
	for device := 0; !u.ending; device++ {
		previous := &will{}
		for range 1 + rand.N(8) {
			w := &will{name: fmt.Sprint(u.id, "-", len(u.wills)), began: u.now(), accepted: never, cut: never}
			w.delay = pick(0, 15*time.Second)
			u.wills = append(u.wills, w)
			previous.next, previous = w, w
			u.record("has the will #%s, with a delay of %v", w.name, w.delay)
			c := u.connect(mqtt.Connect{
				ClientID: fmt.Sprint(u.name, "-", device),
				Will:     &mqtt.Will{Topic: fmt.Sprintf("d/%d/will", device), Payload: []byte(w.name), QoS: 2, Delay: uint32(w.delay.Seconds())},
			})
			if c != nil {
				w.use(c)
			}
			w.ended = u.now()
			u.backOff()
			if c == nil && oneIn(2) {
				break
			}
		}
	}
}

func (w *will) use(c *conn) {
	defer c.close()
	w.accepted = c.now()
	if !w.stay(c, c.now()+pick(rand.N(3*time.Second), rand.N(40*time.Second), c.pause(20*time.Second))) {
		if at, killed := c.node.killedAt[c.process]; killed && at-w.alive < 1100*time.Millisecond {
			w.cut = at
		} else if c.shed {
			w.cut = w.alive
		}
		return
	}
	if oneIn(2) {
		c.send(&mqtt.Disconnect{})
		w.disconnected = true
		time.Sleep(500 * time.Millisecond)
		w.undisturbed = c.faults == 0 && c.now()-c.lastFault > settled
	}
}

// stay proves every second that the session is still this connection's. It reports false if the connection fails.
func (w *will) stay(c *conn, until time.Duration) bool {
	c.subscribe("d/+/command", 1) // the session gets a part in every partition
	for {
		sent := c.now()
		c.send(&mqtt.Publish{PacketID: 1, QoS: 1, Topic: []byte("alive")})
		ack, ok := await[*mqtt.Ack](c)
		if !ok || ack.Code >= 0x80 {
			return false
		}
		w.alive = sent
		if c.ending || c.now() > until {
			return true
		}
		time.Sleep(min(time.Second, until-c.now()))
	}
}

func (o *org) receiveWill(name string) {
	i := slices.IndexFunc(o.wills, func(w *will) bool { return w.name == name })
	if i < 0 {
		o.violate("border: %s got the will %q", o.id, name)
		return
	}
	o.wills[i].published = append(o.wills[i].published, o.now())
}

func (o *org) checkWills() (found []string) {
	for _, w := range o.wills {
		if o.inGap(w.began, w.ended+time.Minute) {
			continue
		}
		if problem := w.problem(); problem != "" {
			found = append(found, fmt.Sprintf("will: #%s %s; published at %v", w.name, problem, w.published))
		}
	}
	return found
}

func (w *will) problem() string {
	if len(w.published) == 0 {
		if w.accepted != never && !w.disconnected && !w.replaced() {
			return "is lost"
		}
		return ""
	}
	switch {
	case w.published[0] < w.alive:
		return "was published while its client was connected"
	case w.published[0] < w.alive+w.delay-clockError:
		return "was published before the end of its delay"
	case w.next != nil && w.next.accepted < w.alive+w.delay-clockError:
		return "was published although its client returned within the delay"
	case w.undisturbed:
		return "was published after DISCONNECT"
	case w.cut != never && w.next != nil && w.next.accepted-w.cut < withinGrace:
		return "was published although its client returned within the grace period"
	}
	return ""
}

// replaced reports whether a later attempt was accepted, or had its own will published because only its CONNACK was lost.
func (w *will) replaced() bool {
	for later := w.next; later != nil; later = later.next {
		if later.accepted != never || len(later.published) > 0 {
			return true
		}
	}
	return false
}
