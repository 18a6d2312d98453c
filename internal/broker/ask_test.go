package broker

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// oracle answers with the question, and lets who asks "more" stay for another hour.
type oracle struct{ dir *directory }

func (o oracle) Answer(_ context.Context, ref auth.Ref, question []byte) ([]byte, *auth.Grant, error) {
	switch string(question) {
	case "no":
		return nil, nil, errs.E(errs.Denied, "not this one")
	case "more":
		o.dir.mu.Lock()
		defer o.dir.mu.Unlock()
		u := o.dir.users[string(ref.Principal.Org)+"/"+ref.Principal.ID]
		u.spec.Expires = ref.Expires.Add(time.Hour)
		g, err := o.dir.grant(u, ref.Client)
		return []byte("granted"), g, err
	}
	return append([]byte("you said "), question...), nil, nil
}

func name(s string) topic.Name {
	n, err := topic.ParseName(s)
	if err != nil {
		panic(err)
	}
	return n
}

// What is asked is answered to who asks, and reaches nobody else. With an answer that
// brings another grant the connection lives until the end of that one.
func TestAsk(t *testing.T) {
	both(t, func(t *testing.T, v mqtt.Version) {
		var desk oracle
		bubble(t, func(c *Config) { desk.dir = c.Verifier.(*directory); c.Answerer = &desk }, func(t *testing.T, w *world) {
			begun := time.Now()
			w.dir.add(testOrg, "asker", func(s *auth.Spec) {
				s.Questions = []auth.Question{{Topic: name("ask"), Answer: name("answer")}}
				s.Expires = begun.Add(time.Hour)
			})
			connect := func() *client {
				c := w.connect(v, "asker", func(p *mqtt.Connect) { as(p, testOrg, "asker"); p.KeepAlive = 0 })
				c.sub("answer", 1)
				return c
			}
			other := w.connect(v, "other", func(p *mqtt.Connect) { p.KeepAlive = 0 })
			other.sub("ask", 1)
			c := connect()
			for qos := range byte(3) {
				c.send(pub("ask", "hello", qos, uint16(qos)))
				for answered := false; !answered; { // before or after the acknowledgement
					p, err := c.packet()
					if err != nil {
						t.Fatal(err)
					}
					switch p := p.(type) {
					case *mqtt.Publish:
						answered = true
						if string(p.Payload) != "you said hello" || string(p.Topic) != "answer" {
							t.Errorf("%s: %s", p.Topic, p.Payload)
						}
						if p.QoS > 0 {
							c.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
						}
					case *mqtt.Ack:
					}
				}
				if qos == 2 {
					c.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: 2})
				}
			}
			w.connect(v, "end", nil).publish("ask", "from one who asks nobody")
			other.receive("ask", "from one who asks nobody") // and nothing before it
			c = connect()
			c.send(pub("ask", "more", 0, 0))
			c.receive("answer", "granted")
			time.Sleep(time.Hour)
			c.silent()
			c.endsAt(begun.Add(2*time.Hour), mqtt.NotAuthorized)
		})
	})
}

// A question that is refused is refused like any message, and a will asks nothing.
func TestAskRefused(t *testing.T) {
	var desk oracle
	for answers, config := range map[string]func(*Config){
		"no":      func(c *Config) { desk.dir = c.Verifier.(*directory); c.Answerer = desk },
		"nothing": nil, // nobody is there to answer
	} {
		w := start(t, config)
		w.dir.add(testOrg, "asker", func(s *auth.Spec) { s.Questions = []auth.Question{{Topic: name("ask"), Answer: name("answer")}} })
		c := w.connect(mqtt.V5, "asker", func(p *mqtt.Connect) { as(p, testOrg, "asker") })
		c.send(pub("ask", answers, 1, 5))
		c.expectAck(mqtt.PUBACK, 5, mqtt.NotAuthorized)
		_, ack := w.try(hello(mqtt.V5, "asker", func(p *mqtt.Connect) {
			as(p, testOrg, "asker")
			p.Will = &mqtt.Will{Topic: "ask", Payload: []byte("x")}
		}))
		if ack.Code != mqtt.NotAuthorized {
			t.Errorf("a will that asks: %v", ack.Code)
		}
	}
}

// Who has nothing but an enrolment token gets a certificate with it, and touches
// nothing that is the device's.
func TestEnrolOverMQTT(t *testing.T) {
	s := newSite(t)
	ctx := context.Background()
	token, err := s.reg.Enrolment.CreateEnrolment(ctx, s.admin, s.org, "t", "one", 0)
	if err != nil {
		t.Fatal(err)
	}
	connect := func(user, password string) *client {
		c := newClient(t, s.dial(nil), mqtt.V5)
		c.send(hello(mqtt.V5, s.clientID("one"), func(p *mqtt.Connect) {
			p.Username, p.Password = mqtt.Some(user), []byte(password)
			p.CleanStart, p.Properties.SessionExpiry = false, mqtt.Some[uint32](3600)
		}))
		if ack := expect[*mqtt.Connack](c); ack.Code != mqtt.Success {
			t.Fatalf("%s: %v", user, ack.Code)
		}
		return c
	}
	device := connect("use-token-auth", s.tokens["one"])
	device.sub("iot-2/cmd/+/fmt/+", 1)
	enrolling := connect("use-enrolment-token", token.Reveal())
	enrolling.sub("$keepmq/certificate", 1)
	for _, f := range []string{"iot-2/cmd/+/fmt/+", "#", "$keepmq/#", "$keepmq/type/t/id/two/certificate"} {
		if code := enrolling.subscribe(mqtt.Subscription{Filter: f}); code[0] != mqtt.NotAuthorized {
			t.Errorf("subscribe to %s: %v", f, code[0])
		}
	}
	enrolling.send(pub("iot-2/evt/e/fmt/json", "{}", 1, 7))
	enrolling.expectAck(mqtt.PUBACK, 7, mqtt.NotAuthorized)
	enrolling.send(pub("$keepmq/certificate/request", "no request", 1, 7))
	enrolling.expectAck(mqtt.PUBACK, 7, mqtt.TopicNameInvalid)
	unacknowledged := connect("use-enrolment-token", token.Reveal())
	unacknowledged.send(pub("$keepmq/certificate/request", "no request", 0, 0))
	if why := expect[*mqtt.Disconnect](unacknowledged); why.Code != mqtt.TopicNameInvalid {
		t.Errorf("a refused request with QoS 0 ends with %v", why.Code)
	}

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		t.Fatal(err)
	}
	enrolling.send(pub("$keepmq/certificate/request", string(csr), 0, 0))
	answer := expect[*mqtt.Publish](enrolling)
	block, _ := pem.Decode(answer.Payload)
	if block == nil {
		t.Fatalf("%s: %s", answer.Topic, answer.Payload)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil || !key.PublicKey.Equal(cert.PublicKey) || cert.Subject.CommonName != "d:t:one" {
		t.Errorf("certificate for %v: %v", cert.Subject, err)
	}
	device.ping() // it is still there, and heard nothing

	// A device that came with its token has none to renew: its topics are not there.
	device.send(pub("$keepmq/certificate/request", string(csr), 1, 9))
	device.expectAck(mqtt.PUBACK, 9, mqtt.NotAuthorized)

	if err := s.reg.Devices.DeleteDevice(ctx, s.admin, s.org, "t", "one"); err != nil {
		t.Fatal(err)
	}
	if code := enrolling.closed(); code != mqtt.NotAuthorized && code != mqtt.AdministrativeAction {
		t.Errorf("a token whose device is gone ends with %v", code)
	}
}
