package balancer

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/server"
)

// A Client uses a server's first organisation from a loopback address of its own.
type Client struct {
	From    string
	To      Ports
	TLS     *tls.Config
	Initial server.Welcome
	Token   string // for the API
}

var lastAddress atomic.Int32

// Elsewhere returns a copy of the client with a new source address.
func (c Client) Elsewhere() Client {
	c.From = fmt.Sprint("127.0.1.", 100+lastAddress.Add(1)%150) // equal lengths, so that no address is a prefix of another
	return c
}

func (c Client) dialer() *net.Dialer {
	return &net.Dialer{Timeout: server.StartTime, LocalAddr: &net.TCPAddr{IP: net.ParseIP(c.From)}}
}

// Request sends JSON to the HTTPS port on a new connection, and returns the status followed by the body.
func (c Client) Request(method, path, body string) (string, error) {
	request, err := http.NewRequest(method, "https://"+c.To.HTTPS+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/json")
	if c.Token != "" {
		request.Header.Set("Authorization", "Bearer "+c.Token)
	}
	transport := &http.Transport{TLSClientConfig: c.TLS.Clone(), DialContext: c.dialer().DialContext, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: server.StartTime}
	answer, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	return fmt.Sprint(answer.StatusCode, " ", string(text)), err
}

// ConnectDevice connects as the first device.
func (c Client) ConnectDevice() (net.Conn, error) {
	device := c.Initial.Device
	return c.connect("d:"+c.Initial.Org+":"+device.Type+":"+device.ID, "use-token-auth", device.Token)
}

// ConnectApplication connects with the first application's key.
func (c Client) ConnectApplication(name string) (net.Conn, error) {
	return c.connect("a:"+c.Initial.Org+":"+name, c.Initial.Application.Key, c.Initial.Application.Token)
}

func (c Client) connect(id, user, password string) (net.Conn, error) {
	config := c.TLS.Clone()
	config.NextProtos = []string{"mqtt"} // for a port that is shared with HTTPS
	nc, err := tls.DialWithDialer(c.dialer(), "tcp", c.To.MQTT, config)
	if err != nil {
		return nil, err
	}
	_ = nc.SetDeadline(time.Now().Add(server.StartTime))
	connect := mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: id, Username: mqtt.Some(user), Password: mqtt.Credential(password)}
	_, _ = nc.Write(connect.Append(nil, mqtt.V5)) // if this fails, the next read reports it
	packet, err := mqtt.NewReader(nc, 1<<16).Packet(mqtt.V5)
	ack, isAck := packet.(*mqtt.Connack)
	switch {
	case err != nil:
	case !isAck:
		err = fmt.Errorf("got %T instead of CONNACK", packet)
	case ack.Code != mqtt.Success:
		err = fmt.Errorf("CONNACK %#x", byte(ack.Code))
	default:
		return nc, nil
	}
	_ = nc.Close()
	return nil, err
}

// CheckAddresses denies an address, and checks that network rules, presence and the audit
// log tell clients apart. It returns the address that was refused.
func (c Client) CheckAddresses(t *testing.T) (refused string) {
	t.Helper()
	admin, allowed, denied := c.Elsewhere(), c.Elsewhere(), c.Elsewhere()
	org := "/api/v1/orgs/" + c.Initial.Org
	admin.awaitAnswer(t, http.MethodGet, "/readyz", "", "200 ready")
	admin.awaitAnswer(t, http.MethodPut, org+"/network", fmt.Sprintf(`{"mode": "deny", "ranges": [%q]}`, denied.From), "200 ")

	if _, err := denied.ConnectDevice(); err == nil || !strings.HasPrefix(err.Error(), "CONNACK") {
		t.Fatalf("a denied address is not refused: %v", err)
	}
	nc, err := allowed.ConnectDevice()
	require.OK(t, err)
	defer nc.Close()

	device := org + "/devices/" + c.Initial.Device.Type + "/" + c.Initial.Device.ID
	admin.awaitAnswer(t, http.MethodGet, device+"/connection", "", allowed.From)
	admin.awaitAnswer(t, http.MethodGet, "/api/v1/audit?org="+c.Initial.Org, "", admin.From)
	admin.awaitAnswer(t, http.MethodPut, org+"/network", `{"mode": "off"}`, "200 ")
	return denied.From
}

func (c Client) awaitAnswer(t *testing.T, method, path, body, want string) {
	t.Helper()
	require.EventuallyOK(t, server.StartTime, fmt.Sprintf("%s %s answers %q", method, path, want), func() error {
		got, err := c.Request(method, path, body)
		if err == nil && !strings.Contains(got, want) {
			err = fmt.Errorf("got %.2000s", got)
		}
		return err
	})
}
