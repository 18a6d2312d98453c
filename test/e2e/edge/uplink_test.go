package edge

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// proxy starts an HTTP proxy that wants a password and, like most, allows only one port.
func (s *site) proxy(password string, port int) (address string, tunnels *atomic.Int32) {
	tunnels = new(atomic.Int32)
	address = s.listen(func(c net.Conn) {
		r, err := http.ReadRequest(bufio.NewReader(c))
		switch {
		case err != nil:
		case r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte("plant:"+password)):
			fmt.Fprint(c, "HTTP/1.1 407 Who?\r\nContent-Length: 0\r\n\r\n")
		case r.Method != http.MethodConnect || !strings.HasSuffix(r.Host, fmt.Sprint(":", port)):
			fmt.Fprint(c, "HTTP/1.1 403 No\r\nContent-Length: 0\r\n\r\n")
		default:
			far, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
			if err != nil {
				return
			}
			tunnels.Add(1)
			fmt.Fprint(c, "HTTP/1.0 200 Connection established\r\n\r\n")
			go func() { _, _ = io.Copy(far, c); far.Close() }()
			_, _ = io.Copy(c, far)
		}
	})
	return address, tunnels
}

// agentBehind starts the agent with a proxy. Go sends "localhost" past any proxy, but not
// the same name in capitals.
func (s *site) agentBehind(proxy string, flags ...string) *process {
	program, err := agentProgram()
	require.OK(s, err)
	args := append([]string{"env", "HTTPS_PROXY=" + proxy}, program...)
	args = append(args, "--token-stdin", "--server", fmt.Sprint("https://LOCALHOST:", s.server.HTTPSPort))
	return s.start(s.token, append(args, flags...)...)
}

func TestEverythingThroughAProxyAndOnePort(t *testing.T) {
	s := newSiteWith(t, "https: {mqtt: true}\n")
	proxy, tunnels := s.proxy("p@ss:word", s.server.HTTPSPort)
	refused := s.agentBehind("http://plant:wrong-secret@"+proxy).ends(1, "the proxy "+proxy+": it wants a user and password")
	if strings.Contains(refused, "wrong-secret") {
		t.Errorf("the proxy's password is shown: %s", refused)
	}

	target := s.echo(nil)
	s.agentBehind("http://plant:p%40ss%3Aword@"+proxy, "--allow", target)
	s.status(`"online":true`, `"connected":true`)
	s.configure("sources: [{name: pump, address: 'modbus://%s', points: [{name: bar, holding: 0}]}]", s.machines().TCP).ends(0)
	s.recorded("pump.bar", 1)
	s.through(s.keepmq("edge", "connect", "pump-7", target))
	if n := tunnels.Load(); n < 3 {
		t.Errorf("enrolment, control and readings took %d connections through the proxy", n)
	}
}

func TestOnePortNeedsTheServersConsent(t *testing.T) {
	s := newSite(t)
	proxy, _ := s.proxy("secret", s.server.HTTPSPort)
	s.agentBehind("http://plant:secret@" + proxy)
	s.status(`"online":true`, `403 Forbidden for LOCALHOST:8883.*https: \{mqtt: true\}`)
}

func TestNewTokenReplacesARevokedCertificate(t *testing.T) {
	s := newSite(t)
	file := s.write("token", s.token)
	start := func() *process {
		return s.keepmqEdge("", "--token-file", file, "--server", "https://"+s.web.address, "--broker", s.mqtt.address, "--interval", "100ms")
	}
	agent := start()
	s.status(`"connected":true`)
	stolen, err := os.ReadFile(s.home + "/edge-data/key.pem")
	require.OK(t, err)
	s.keepmq("incident", "open", "Missing", "--credential", "pump-7").ends(0)
	s.keepmq("incident", "contain", "--yes").ends(0)
	s.status(`"online":false`)
	agent.says("keepmq device enrol TYPE ID")

	agent.kill()
	agent = start()
	agent.says("the enrolment token does not help") // it is used up, and undoes no revocation
	before := len(s.recorded("memory.percent", 1))
	token := s.await(`Enrolment token.*: +(\S+)`, func() string { return s.keepmq("incident", "undo").ends(0) })
	s.write("token", token+"\r\n")
	agent.says("does not help.*locked")
	s.keepmq("incident", "undo").ends(0)
	s.keepmq("incident", "undo").ends(0)
	s.status(`"online":true`, `"connected":true`)
	s.recorded("memory.percent", before+2)
	key, err := os.ReadFile(s.home + "/edge-data/key.pem")
	if err != nil || string(key) == string(stolen) {
		t.Errorf("the key is still the one that may be stolen: %v", err)
	}

	agent.kill()
	s.status(`"online":false`)
	start()
	s.status(`"connected":true`)
}
