package access

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// This file has the fixture of the tests of the borders between the customers of one organisation.

// newCustomerSite returns a site with the gateway type hub, and the groups north and south, which follow metadata.customer.
func newCustomerSite(t *testing.T, settings ...string) (*site, *account) {
	s := newSite(t, "iot-2", settings...)
	s.operator.succeeds("POST /types", object{"id": "hub", "class": "Gateway"})
	s.createGroupOf("north", "north")
	s.createGroupOf("south", "south")
	return s, s.operator
}

func (s *site) createGroupOf(customer, group string) {
	s.operator.succeeds("POST /groups", object{"id": group, "where": fmt.Sprintf("metadata.customer = %q", customer)})
}

// createDeviceOf creates a customer's device, named TYPE:ID.
func (s *site) createDeviceOf(customer, name string) credential {
	typ, id, _ := strings.Cut(name, ":")
	made := s.operator.succeeds("POST /devices", object{"type": typ, "id": id, "metadata": object{"customer": customer}})
	return credential{device: name, token: made.text("token")}
}

func belongsTo(customer string) object { return object{"metadata": object{"customer": customer}} }

// limitedTo returns the fields of a request that give every permission for some groups, and more fields.
func limitedTo(more object, groups ...string) object {
	fields := object{"role": "owner", "limited": true, "groups": append([]string{}, groups...)}
	maps.Copy(fields, more)
	return fields
}

func (s *site) keyFor(group string) *account {
	return s.keyIn(s.operator.succeeds("POST /apps", limitedTo(object{"name": "key of " + group}, group)))
}

// keyIn returns the account of the API key in an answer.
func (s *site) keyIn(x answer) *account {
	return &account{site: s, name: x.text("name"), key: x.text("key"), token: x.text("token")}
}

// invite returns the code of a new invitation, or "" if it is refused.
func (a *account) invite(name string, fields object) string {
	fields["email"], fields["by_mail"] = name+"@example.com", false
	return a.try("POST /invitations", fields).text("code")
}

// join accepts an invitation as a new person. It returns nil if that is refused.
func (s *site) join(code, name string) *account {
	a := &account{site: s, name: name}
	joined := a.try("POST /api/v1/join", object{"code": code, "name": name})
	if !joined.ok() {
		return nil
	}
	a.bearer = joined.text("token")
	a.person = a.succeeds("GET /api/v1/me", nil).text("id")
	return a
}

// try makes a request, given as "METHOD PATH", that may be refused. A path outside /api is below the organisation.
func (a *account) try(request string, in any) answer {
	a.site.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	if !strings.HasPrefix(path, "/api/") {
		path = a.site.path(path)
	}
	x := a.site.send(a.newRequest(method, path, in))
	if x.status >= http.StatusInternalServerError || x.status == http.StatusTooManyRequests {
		a.site.t.Fatalf("%s: %s: %d %s", a.name, request, x.status, x.body)
	}
	return x
}

func (a *account) succeeds(request string, in any) answer {
	a.site.t.Helper()
	x := a.try(request, in)
	if !x.ok() {
		a.site.t.Fatalf("%s: %s: %d %s", a.name, request, x.status, x.body)
	}
	return x
}

func (a *account) isRefused(request string, in any, reason string) {
	a.site.t.Helper()
	if x := a.try(request, in); x.ok() || !strings.Contains(x.body, reason) {
		a.site.t.Errorf("%s: %s: %d %s, want a refusal with %q", a.name, request, x.status, x.body, reason)
	}
}

func (a *account) isWarned(request string, in any, text string) {
	a.site.t.Helper()
	if x := a.succeeds(request, in); !strings.Contains(x.warnings, text) {
		a.site.t.Errorf("%s: %s warns %q, want %q", a.name, request, x.warnings, text)
	}
}

// sees reports whether the account, which may be nil, can read a device.
func (a *account) sees(device string) bool {
	return a != nil && a.try("GET "+devicePath(device), nil).ok()
}

func devicePath(name string) string { return "/devices/" + strings.Replace(name, ":", "/", 1) }

func (x answer) ok() bool { return x.status < http.StatusMultipleChoices }

// field returns a field of a successful answer, or nil.
func (x answer) field(name string) any {
	var fields object
	if !x.ok() || json.Unmarshal([]byte(x.body), &fields) != nil {
		return nil
	}
	return fields[name]
}

func (x answer) text(name string) string {
	text, _ := x.field(name).(string)
	return text
}

// A credential is a token or a certificate of a device or a hub.
type credential struct {
	device, token string
	certificates  []tls.Certificate
}

func (a *account) rotate(device string, rotation object) credential {
	a.site.t.Helper()
	return credential{device: device, token: a.succeeds("POST "+devicePath(device)+"/token", rotation).text("token")}
}

// enrol exchanges an enrolment token for a certificate, and reports whether that has worked.
func (s *site) enrol(device, token string) (credential, bool) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.OK(s.t, err)
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	require.OK(s.t, err)
	csr := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})
	typ, id, _ := strings.Cut(device, ":")
	nobody := &account{site: s}
	x := nobody.try("POST /api/v1/enrol", object{"token": token, "csr": string(csr), "type": typ, "id": id})
	certificate := tls.Certificate{PrivateKey: key}
	for block, rest := pem.Decode([]byte(x.text("certificate"))); block != nil; block, rest = pem.Decode(rest) {
		certificate.Certificate = append(certificate.Certificate, block.Bytes)
	}
	return credential{device: device, certificates: []tls.Certificate{certificate}}, x.ok()
}

func revocationOf(device string) object {
	typ, id, _ := strings.Cut(device, ":")
	return object{"type": typ, "device": id, "reason": "superseded"}
}

// A connection is that of a device or a hub. Unlike an mqttClient, it may be refused things.
type connection struct {
	*fixture.Wire
	received []string // payloads
}

// dial connects with a credential, or returns nil if that is refused. The caller closes the connection.
func (s *site) dial(with credential) *connection {
	config := s.TLS().Clone()
	config.Certificates = with.certificates
	wire, err := fixture.Dial(s.t.Context(), fmt.Sprint("127.0.0.1:", s.MQTTPort), config, mqtt.V5)
	require.OK(s.t, err)
	class := "d:"
	if strings.HasPrefix(with.device, "hub:") {
		class = "g:"
	}
	connect := &mqtt.Connect{Version: mqtt.V5, CleanStart: true, KeepAlive: 3600, ClientID: class + s.org + ":" + with.device}
	if with.token != "" {
		connect.Username, connect.Password = mqtt.Some("use-token-auth"), []byte(with.token)
	}
	c := &connection{Wire: wire}
	if ack, ok := c.ask(connect).(*mqtt.Connack); !ok || ack.Code != mqtt.Success {
		wire.Close()
		return nil
	}
	return c
}

// ask sends a packet and returns the answer, or nil if the connection ends.
func (c *connection) ask(p mqtt.Packet) mqtt.Packet {
	c.Write(p)
	for {
		next := c.Next()
		message, ok := next.(*mqtt.Publish)
		if !ok {
			return next
		}
		c.received = append(c.received, string(message.Payload))
	}
}

func (c *connection) publishes(topic, payload string) bool {
	ack, ok := c.ask(&mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1, PacketID: 1}).(*mqtt.Ack)
	return ok && ack.Code < mqtt.UnspecifiedError
}

// actsFor reports whether a hub may publish an event of a device.
func (c *connection) actsFor(device string) bool { return c.publishes(topicOf(device, "evt"), "{}") }

func topicOf(device, kind string) string {
	return "iot-2/type/" + strings.Replace(device, ":", "/id/", 1) + "/" + kind + "/x/fmt/json"
}

// actsFor is connection.actsFor on a new connection.
func (s *site) actsFor(hub credential, device string) bool {
	c := s.dial(hub)
	if c == nil {
		return false
	}
	defer c.Close()
	return c.actsFor(device)
}

// report has a device report that it belongs to a customer, and waits until it shows that. It returns false if the device cannot connect.
func (s *site) report(device credential, customer string) bool {
	c := s.dial(device)
	if c == nil {
		return false
	}
	defer c.Close()
	s.expect(c.publishes("iotdevice-1/mgmt/manage", `{"d": {"metadata": {"customer": "`+customer+`"}}}`), "the report is accepted")
	require.Eventually(s.t, timeout, "the report", func() bool {
		return reflect.DeepEqual(s.operator.try("GET "+devicePath(device.device), nil).field("metadata"), object{"customer": customer})
	})
	return true
}

func (s *site) expect(holds bool, what string) {
	s.t.Helper()
	if !holds {
		s.t.Fatal("not true: " + what)
	}
}
