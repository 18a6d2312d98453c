package manual

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/user"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

// trust makes a CA one of the system's, for the reader's programs.
func (r *reader) trust(file string) {
	r.run("cat '" + file + "' >> system-ca.pem")
	r.env = append(r.env, "SSL_CERT_FILE="+r.path("system-ca.pem"), "CURL_CA_BUNDLE="+r.path("system-ca.pem"))
}

// mailServer stands in for the reader's mail provider.
func (r *reader) mailServer() *mailbox.Server {
	mail := mailbox.New(r.T, mailbox.Options{})
	r.standIn("smtp.example.com:587", mail.Addr)
	r.trust(mail.CA(r.T))
	return mail
}

// selfSigned writes NAME.crt and NAME.key, for 127.0.0.1.
func (r *reader) selfSigned(name string) {
	r.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=CA -addext subjectAltName=IP:127.0.0.1" +
		" -keyout " + name + ".key -out " + name + ".crt")
}

// acmeAuthority starts Pebble in place of Let's Encrypt. It finds every name at the reader's HTTPS port.
func (r *reader) acmeAuthority() {
	acme, management, dns := r.freePort(), r.freePort(), r.freePort()
	r.selfSigned("pebble")
	r.trust("pebble.crt")
	r.save("pebble.json", fmt.Sprintf(`{"pebble": {"listenAddress": "127.0.0.1:%s", "managementListenAddress": "127.0.0.1:%s",
		"certificate": "pebble.crt", "privateKey": "pebble.key", "httpPort": %[3]s, "tlsPort": %[3]s,
		"retryAfter": {"authz": 1, "order": 1}}}`, acme, management, r.https))
	r.start(testtool.Installed(r.T, "pebble-challtestsrv") + ` -http01 "" -https01 "" -tlsalpn01 "" -doh "" -defaultIPv4 127.0.0.1 -defaultIPv6 ""` +
		" -dnsserver 127.0.0.1:" + dns + " -management 127.0.0.1:" + r.freePort()).awaitPort(dns)
	pebble := r.start("PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 " + testtool.Installed(r.T, "pebble") + " -config pebble.json -dnsserver 127.0.0.1:" + dns)
	pebble.awaitPort(acme)
	pebble.awaitPort(management)
	r.run("curl -fsS -o pebble-root.pem https://127.0.0.1:" + management + "/roots/0")
	r.trust("pebble-root.pem")
	r.standIn("https://acme-v02.api.letsencrypt.org/directory", "https://127.0.0.1:"+acme+"/dir")
}

// resolve stands in for a DNS record. It gives the reader a proxy that leads a name to the
// server's HTTPS port, and refuses everything else.
func (r *reader) resolve(name string) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Method != http.MethodConnect || req.Host != name+":"+r.https {
			http.Error(w, "unknown host", http.StatusForbidden)
			return
		}
		upstream, err := net.Dial("tcp", "127.0.0.1:"+r.https)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer upstream.Close()
		client, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer client.Close()
		// The reader's command reports any error from here on.
		_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			_, _ = io.Copy(upstream, client)
			upstream.Close()
		}()
		_, _ = io.Copy(client, upstream)
	}))
	r.Cleanup(proxy.Close)
	r.env = append(r.env, "HTTPS_PROXY="+proxy.URL)
}

// mosquitto starts the broker that the reader moves from, with two users and a retained message.
func (r *reader) mosquitto() *process {
	me, err := user.Current()
	require.OK(r.T, err)
	r.save("etc/mosquitto/acl", "user backend\ntopic readwrite #\n\nuser m1\ntopic write site/hall/m1/data\ntopic read site/cmd/m1/#\n")
	r.save("etc/mosquitto/mosquitto.conf", r.localise("user "+me.Username+`
listener 8883 127.0.0.1
certfile /etc/mosquitto/certs/server.crt
keyfile /etc/mosquitto/certs/server.key
password_file /etc/mosquitto/passwd
acl_file /etc/mosquitto/acl
`))
	r.run("mkdir etc/mosquitto/certs")
	r.selfSigned("etc/mosquitto/certs/ca")
	r.run(`set -e; cd etc/mosquitto
		mosquitto_passwd -b -c passwd backend backend-secret
		mosquitto_passwd -b passwd m1 m1-secret
		cd certs
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=broker -CA ca.crt -CAkey ca.key \
			-addext subjectAltName=IP:127.0.0.1,DNS:localhost -addext basicConstraints=CA:FALSE -keyout server.key -out server.crt`)
	old := r.start(testtool.Path(r.T, "mosquitto") + " -c etc/mosquitto/mosquitto.conf")
	old.awaitPort(r.mqtt)
	r.run("mosquitto_pub --cafile etc/mosquitto/certs/ca.crt -h 127.0.0.1 -p " + r.mqtt +
		" -u backend -P backend-secret -q 1 -r -t site/cmd/m1/interval -m 60")
	return old
}
