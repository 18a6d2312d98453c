package crash

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/test/server"
)

// edge runs the agent of sensor-1.
func (d *desk) edge(token string) (stop func()) {
	c := exec.Command(server.Program(d.t), "edge", "--server", fmt.Sprint("https://localhost:", d.s.HTTPSPort), "--broker", d.mqtt,
		"--ca", d.s.CAFile, "--dir", d.home+"/edge", "--interval", "200ms", "--token-stdin")
	c.Stdin = strings.NewReader(token + "\n")
	return d.daemon(c)
}

// renewEdge renews the certificate of the stopped agent, and reports whether the server agreed.
func (d *desk) renewEdge() bool {
	pair, err := tls.X509KeyPair([]byte(d.read("edge/certificate.pem")), []byte(d.read("edge/key.pem")))
	d.must(err)
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, pair.PrivateKey)
	d.must(err)
	body, err := json.Marshal(map[string]string{"csr": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr}))})
	d.must(err)
	config := d.s.TLS()
	config.Certificates = []tls.Certificate{pair}
	web := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	res, err := web.Post(fmt.Sprint("https://localhost:", d.s.HTTPSPort, "/api/v1/renew"), "application/json", bytes.NewReader(body))
	d.must(err)
	defer res.Body.Close()
	var out struct{ Certificate, Chain string }
	d.must(json.NewDecoder(res.Body).Decode(&out))
	if out.Certificate != "" {
		d.file("edge/certificate.pem", out.Certificate+"\n"+out.Chain)
	}
	return out.Certificate != ""
}

func TestEdgeFillsTheGap(t *testing.T) {
	d, usb := newFleetDesk(t), t.TempDir()
	device := "/orgs/" + d.org + "/devices/sensor/sensor-1"
	var enrolment struct{ Token string }
	d.api.Call(http.MethodPost, device+"/enrolments", struct{}{}, &enrolment)
	stop := d.edge(enrolment.Token)
	var channels struct{ Items []struct{ Channel string } }
	d.await("the agent sends", func() bool {
		return d.api.Do(http.MethodGet, "/orgs/"+d.org+"/channels", nil, &channels) == nil && len(channels.Items) > 0
	})
	times := func(on *desk) []struct{ Time string } {
		var l struct{ Items []struct{ Time string } }
		on.api.Call(http.MethodGet, "/orgs/"+d.org+"/readings?device=sensor-1&channel="+channels.Items[0].Channel, nil, &l)
		return l.Items
	}
	d.keepmq("age1", "backup", "key")
	d.keepmq("Last backup", "backup", "create", "--to", usb)
	d.recorded("sensor-1", channels.Items[0].Channel, len(times(d))+8)
	stop()
	want := times(d)
	if !d.renewEdge() {
		t.Fatal("cannot renew")
	}
	d.s.Kill()

	c := d.restored(usb, nil)
	var old struct{ Items []struct{ Serial string } }
	c.api.Call(http.MethodGet, device+"/certificates", nil, &old)
	c.api.Call(http.MethodDelete, device+"/certificates/"+old.Items[0].Serial, nil, nil)
	if c.renewEdge() {
		t.Fatal("the successor of a revoked certificate was accepted")
	}

	c = d.restored(usb, nil)
	c.edge("")
	filled := func() bool { got := times(c); return len(got) > len(want) && slices.Equal(got[:len(want)], want) }
	c.await("the gap is filled", filled)
	c.keepmq("Restored", "restore", "--from", usb, "--org", d.org, "--yes")
	c.await("the gap is filled in the running server", filled)
}
