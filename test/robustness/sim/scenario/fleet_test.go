//go:build linux

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// uncountedFor is how long a node may keep a connection while it is out of contact with the leader that counts it.
const uncountedFor = 25 * time.Second

// startFleets starts devices with wills that share a user. With partitions, it may also lower client.connections
// so far that one partition counts each user's connections, and start a crowd that wants more.
func (o *org) startFleets() {
	devices := 2 * o.partitions
	if o.partitions > 1 && oneIn(2) {
		most := devices + 2
		o.announce("%s allows each user %d connections", o.id, most)
		o.mustAdmin("limit", "set", "--org", o.id, fmt.Sprint("client.connections=", most))
		crowd := o.newUser("crowd")
		var stays []*will
		for i := range most + 2 {
			o.startClient(func() { crowd.client(i).competeForRoom(most, &stays) })
		}
	}
	fleet := o.newUser("device")
	for i := range devices {
		o.startClient(fleet.client(i).leaveWills)
	}
}

// client returns the same login with a client identifier of its own.
func (u user) client(number int) *user {
	u.name = fmt.Sprint(u.name, number)
	return &u
}

// competeForRoom connects whenever the limit allows. Of each will, it uses only the times of the connection.
func (u *user) competeForRoom(most int, stays *[]*will) {
	for ; !u.ending; time.Sleep(rand.N(6 * time.Second)) {
		c := u.connect(mqtt.Connect{CleanStart: true})
		if c == nil {
			continue
		}
		own := &will{accepted: u.now()}
		*stays = append(*stays, own)
		own.stay(c, u.now()+rand.N(2*time.Minute))
		c.close()
		together := 0
		for _, other := range *stays {
			if other.accepted <= own.accepted && other.alive > own.accepted+uncountedFor {
				together++
			}
		}
		if together > most {
			u.violate("limit: %v connected at %.3f, and its user then kept %d connections", u, own.accepted.Seconds(), together)
		}
	}
}

// growUnderClient adds a partition on a healthy cluster. A clean session with a wildcard, which has the most to lose, must go on.
func (o *org) growUnderClient() {
	if !slices.Contains(o.plan.operations, "partitions") {
		return
	}
	u := o.newUser("witness")
	u.timeout = time.Minute
	time.Sleep(settled)
	c := u.connect(mqtt.Connect{CleanStart: true})
	if c == nil {
		return // it has met a node of the standby
	}
	defer c.close()
	var w will
	if !w.stay(c, o.now()) {
		return
	}
	o.partitions++
	o.announce("%s gets %d partitions, without faults", o.id, o.partitions)
	o.mustAdmin("org", "set", o.id, "--partitions", fmt.Sprint(o.partitions), "--yes")
	if !w.stay(c, o.now()+time.Second) {
		o.violate("growth: %v was disconnected by one more partition", u)
	}
}
