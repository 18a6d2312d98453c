package broker

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// withWrongRules runs a test for each way in which user u can lose the right to subscribe to "a", and keep "b".
// The function that the test gets makes the rules wrong or right, and waits until that is in effect.
func withWrongRules(t *testing.T, run func(t *testing.T, s *stable, setWrong func(bool))) {
	subscribeB := auth.Rule{Action: auth.Subscribe, Filter: filter("b")}
	for name, wrongRules := range map[string][]auth.Rule{
		"subscribe and receive": {subscribeB, {Action: auth.Receive, Filter: filter("b")}},
		"subscribe only":        {subscribeB, {Action: auth.Receive, Filter: filter("#")}},
	} {
		t.Run(name, func(t *testing.T) {
			followAbsent := func(c *Config) {
				dir := c.Verifier.(*directory)
				c.AbsentRights = func(_ context.Context, id engine.SessionID) (*engine.Recipient, error) {
					dir.mu.Lock()
					defer dir.mu.Unlock()
					grant := auth.NewGrant(dir.users[string(id.Owner.Org)+"/"+id.Owner.ID].spec)
					return &engine.Recipient{Rights: grant.Reception(), OrgGroups: grant.OrgGroups()}, nil
				}
			}
			durably(t, followAbsent, func(t *testing.T, s *stable) {
				run(t, s, func(wrong bool) {
					rules := all()
					if wrong {
						rules = wrongRules
					}
					s.dir.set(testOrg, "u", func(u *user) { u.spec.Rules = rules })
					synctest.Wait()
				})
			})
		})
	}
}

func asV(p *mqtt.Connect) { as(p, testOrg, "v") }

// A subscription gets nothing while its right is missing, and goes on when the right is back.
func TestSubscriptionReturnsWithItsRight(t *testing.T) {
	for name, session := range map[string]func(*mqtt.Connect){"clean": nil, "persistent": lasting} {
		t.Run(name, func(t *testing.T) {
			withWrongRules(t, func(t *testing.T, s *stable, setWrong func(bool)) {
				c := s.connect(mqtt.V5, "c", session)
				c.sub("#", 1)
				c.sub("b", 1)
				p := s.connect(mqtt.V5, "p", asV)
				setWrong(true)
				p.send(pub("a", "gap", 0, 0), retain("a", "gap", 1, 1))
				p.expectAck(mqtt.PUBACK, 1, mqtt.Success)
				p.publish("b", "allowed")
				acked(c, c.receive("b", "allowed"))
				c.silent()
				if codes := c.subscribe(mqtt.Subscription{Filter: "#", QoS: 1}); codes[0] != mqtt.NotAuthorized {
					t.Errorf("subscribing again: %v", codes[0])
				}

				setWrong(false)
				p.publish("a", "after")
				p.publish("b", "after")
				c.receive("a", "after")
				c.receive("b", "after")
				c.silent()
			})
		})
	}
}

// Nothing is queued for an offline session while the right is missing, whenever the client has left.
func TestOfflineSubscriptionReturnsWithItsRight(t *testing.T) {
	for _, during := range []string{"stays away", "resumes", "restart", "crash"} {
		t.Run(during, func(t *testing.T) {
			withWrongRules(t, func(t *testing.T, s *stable, setWrong func(bool)) {
				c := s.resume(mqtt.V5, "c", false, lasting)
				c.sub("a", 1)
				c.sub("b", 1)
				c.bye()
				setWrong(true)
				if during != "stays away" {
					s.resume(mqtt.V5, "c", true, lasting).bye()
				}
				switch during {
				case "restart":
					s.restart(time.Second)
				case "crash":
					s.crash(time.Second)
				}
				p := s.connect(mqtt.V5, "p", asV)
				p.publish("a", "gap")
				synctest.Wait()
				if n := s.stats().Queued; n != 0 {
					t.Errorf("%d messages are queued without the right", n)
				}

				setWrong(false)
				p.publish("a", "after")
				p.publish("b", "after")
				c = s.resume(mqtt.V5, "c", true, lasting)
				c.receive("a", "after")
				c.receive("b", "after")
				c.silent()
			})
		})
	}
}

// What was queued before the right was lost is not sent without it, and is kept if the right returns first.
func TestBacklogOfSuspendedSubscription(t *testing.T) {
	for _, restored := range []bool{false, true} {
		t.Run(fmt.Sprint("restored=", restored), func(t *testing.T) {
			withWrongRules(t, func(t *testing.T, s *stable, setWrong func(bool)) {
				c := s.resume(mqtt.V5, "c", false, lasting)
				c.sub("a", 1)
				c.bye()
				s.connect(mqtt.V5, "p", asV).publish("a", "before")
				setWrong(true)
				s.crash(time.Second)
				time.Sleep(time.Minute) // for whatever the engine removes in the background
				if restored {
					setWrong(false)
				}
				c = s.resume(mqtt.V5, "c", true, lasting)
				if restored {
					c.receive("a", "before")
				}
				c.silent()
			})
		})
	}
}

// A group passes over a suspended member, even if another of its subscriptions may have the topic.
func TestSuspendedMemberTakesNoShare(t *testing.T) {
	for name, session := range map[string]func(*mqtt.Connect){"clean": nil, "persistent": lasting} {
		t.Run(name, func(t *testing.T) {
			withWrongRules(t, func(t *testing.T, s *stable, setWrong func(bool)) {
				for _, name := range []string{"u", "v"} {
					s.dir.set(testOrg, name, func(u *user) { u.spec.OrgGroups = true })
				}
				suspended := s.connect(mqtt.V5, "suspended", session)
				suspended.sub("$share/g/#", 1)
				suspended.sub("b", 0)
				healthy := s.connect(mqtt.V5, "healthy", asV)
				healthy.sub("$share/g/#", 1)
				p := s.connect(mqtt.V5, "p", asV)
				setWrong(true)
				for _, name := range []string{"a", "a", "b", "b"} {
					p.publish(name, "gap")
					acked(healthy, healthy.receive(name, "gap"))
				}
				suspended.receive("b", "gap")
				suspended.receive("b", "gap")
				suspended.silent()

				setWrong(false)
				p.publish("a", "after")
				p.publish("a", "after")
				healthy.receive("a", "after")
				healthy.silent()
				suspended.receive("a", "after")
			})
		})
	}
}

// A subscription that is made or ended during a suspension counts at once.
func TestSubscribingDuringSuspension(t *testing.T) {
	withWrongRules(t, func(t *testing.T, s *stable, setWrong func(bool)) {
		c := s.resume(mqtt.V5, "c", false, lasting)
		c.sub("#", 1)
		p := s.connect(mqtt.V5, "p", asV)
		unsubscribe := func(f string) {
			c.send(&mqtt.Unsubscribe{PacketID: 2, Filters: []string{f}})
			if code := expect[*mqtt.Unsuback](c).Codes[0]; code != mqtt.Success {
				t.Errorf("unsubscribe %s: %v", f, code)
			}
		}
		setWrong(true)
		c.sub("b", 1)
		p.publish("b", "subscribed")
		acked(c, c.receive("b", "subscribed"))
		unsubscribe("b")
		p.publish("b", "only the suspended filter matches")
		unsubscribe("#")
		setWrong(false)
		p.publish("a", "unsubscribed")
		c.silent()
	})
}

// The broker does not rely on the engine, which may be of an earlier release. This one ignores rights.
func TestSuspensionWithoutTheEngine(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		c := w.connect(mqtt.V5, "c", func(p *mqtt.Connect) { p.Properties.ReceiveMaximum = mqtt.Some[uint16](1) })
		c.sub("a", 1)
		p := w.connect(mqtt.V5, "p", asV)
		p.publish("a", "before")
		fillsWindow := c.receive("a", "before")
		direct := Direct{To: Recipient{Who: auth.Principal{Org: testOrg, Kind: auth.User, ID: "u"}}, Topic: name("a"), Probe: true}
		set := func(rules []auth.Rule, want Outcome) {
			t.Helper()
			w.dir.set(testOrg, "u", func(u *user) { u.spec.Rules = rules })
			synctest.Wait()
			if got, err := w.b.SendDirect(t.Context(), direct); got != want || err != nil {
				t.Errorf("a direct message has outcome %d, want %d: %v", got, want, err)
			}
		}
		set([]auth.Rule{{Action: auth.Receive, Filter: filter("#")}}, NotSent)
		p.publish("a", "gap")
		set(all(), Subscribed)
		p.publish("a", "after")
		acked(c, fillsWindow)
		c.receive("a", "after")
	})
}
