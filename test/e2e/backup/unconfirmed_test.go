package backup

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

func TestAgentKeepsItsLaterConfigurationUntilSomebodyDecides(t *testing.T) {
	t.Parallel()
	d, usb := fixture.NewFleet(t), t.TempDir()
	var enrolment struct{ Token string }
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/devices/sensor/sensor-1/enrolments", struct{}{}, &enrolment)
	stop := d.Edge(enrolment.Token)
	awaits := func(on *fixture.Installation, progress string, wanted, running int64) {
		t.Helper()
		on.Await(fmt.Sprint("the agent runs version ", running, ", and version ", wanted, " is ", progress), func() bool {
			var x client.EdgeDevice
			on.API.Call(http.MethodGet, "/orgs/"+d.Org+"/edge/sensor-1", nil, &x)
			return x.Online && x.Progress == progress && x.Wanted == wanted && x.Running == running
		})
	}
	configure := func(comment string) {
		d.Keepmq("is stored", "edge", "configure", "sensor-1", d.File("e.yaml", "backlog: in-order # "+comment), "--no-wait")
	}
	configure("first")
	awaits(d, "applied", 1, 1)
	d.Typed("backup key", "Public key")
	d.Typed("backup create --to "+usb, "Last backup")
	d.Typed("restore --org "+d.Org+" --yes --from "+usb, "Restored")
	awaits(d, "applied", 1, 1) // an agent that runs the restored version needs no decision

	configure("second")
	configure("third")
	awaits(d, "applied", 3, 3)
	d.Typed("restore --org "+d.Org+" --yes --from "+usb, "Edge agents keep what they run")
	awaits(d, "unconfirmed", 1, 3)
	if alert := d.Alert(d.Org, "restore.undecided"); !strings.Contains(alert, "keepmq edge list") {
		t.Errorf("the alert is %q", alert)
	}
	d.Typed("edge list", `version 1 \(unconfirmed\) +version 3`)
	d.Typed("edge keep", "either a device or --all")
	d.Typed("edge keep sensor-1", "decided: +1")
	awaits(d, "applied", 3, 3)
	d.Typed("edge show sensor-1", "# third")
	stop()
	d.Typed("restore --org "+d.Org+" --yes --from "+usb, "Restored")
	d.Typed("edge list", "offline") // the backup was made while it was online
	d.Server.Kill()

	c := d.Restored(usb, nil)
	c.Typed("edge keep --all", "(?s)is offline.*still unconfirmed")
	c.Edge("")
	awaits(c, "unconfirmed", 1, 3)
	c.Typed("edge send --all", "decided: +1")
	awaits(c, "applied", 1, 1)
}

func TestRestoredCopyLeavesRoutesAndBridgesToTheOriginal(t *testing.T) {
	t.Parallel()
	closedPort := fmt.Sprint("127.0.0.1:", server.FreePort(t))
	allowed := filepath.Join(t.TempDir(), "keepmq.yaml")
	require.OK(t, os.WriteFile(allowed, []byte("routes: {allow: [127.0.0.1/32]}\nbridges: {allow: [127.0.0.1/32]}\n"), 0o600))
	d, usb := fixture.New(t, filepath.Join(t.TempDir(), "data"), "--config", allowed), t.TempDir()
	outside := "https://" + closedPort
	for name, to := range map[string]string{"out": outside, "off": outside, "held": outside, "local": "topic:copy"} {
		d.API.Call(http.MethodPost, "/orgs/plain1/routes", map[string]any{"name": name, "from": "site/#", "to": to}, nil)
	}
	d.Typed("route disable off", "")
	d.Typed("bridge create depot "+closedPort+" --topic site/#", "depot")
	d.Typed("backup key", "Public key")
	d.Typed("backup create --to "+usb, "Last backup")
	paused := func(on *fixture.Installation, want string) {
		t.Helper()
		var routes struct{ Items []client.Route }
		var bridges struct{ Items []client.Bridge }
		on.API.Call(http.MethodGet, "/orgs/plain1/routes", nil, &routes)
		on.API.Call(http.MethodGet, "/orgs/plain1/bridges", nil, &bridges)
		var got []string
		for _, r := range routes.Items {
			if r.Status.State == "paused" {
				got = append(got, r.Name)
			}
		}
		if bridges.Items[0].Disabled {
			got = append(got, "depot")
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%v are paused, want %s", got, want)
		}
	}
	d.Typed("restore --org plain1 --yes --from "+usb, "Restored")
	paused(d, "off") // this is the original

	c := d.Restored(usb, nil, d.Args...)
	paused(c, "held off out depot")
	c.Await("the owners are told", func() bool { return strings.Contains(c.Alert("plain1", "restore.undecided"), "paused") })
	c.Typed("backup list", "writes nothing here until you run keepmq backup create --take-over")
	c.Typed("restore --org plain1 --yes --from "+usb, "Restored")
	paused(c, "held off out depot")
	c.Typed("route disable held", "")
	c.Typed("backup resume-routes", "Routes resumed: +1\nBridges resumed: +1")
	paused(c, "held off")
	c.Await("the bridge runs", func() bool {
		var b client.Bridge
		c.API.Call(http.MethodGet, "/orgs/plain1/bridges/depot", nil, &b)
		return b.State.Status != "stopped"
	})

	// A backup that was made while they were paused does not pause them again.
	c.Server.Stop()
	d.Typed("route enable off", "")
	d.Typed("backup create", "Last backup")
	d.Server.Stop()
	c = d.Restored(usb, nil, d.Args...)
	c.Typed("backup create --take-over", "Last backup")
	c.Typed("backup resume-routes", "Routes resumed: +3")
	c.Typed("restore --org plain1 --yes --from "+usb, "Restored")
	paused(c, "")
}

func TestPrintedCommandStartsAServerThatDevicesAccept(t *testing.T) {
	t.Parallel()
	etc, usb := t.TempDir(), t.TempDir()
	certificate, key, file := filepath.Join(etc, "public.pem"), filepath.Join(etc, "public.key"), filepath.Join(etc, "keepmq.yaml")
	fixture.Run(t, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=public",
		"-addext", "subjectAltName=DNS:public.example.test", "-out", certificate, "-keyout", key)
	text := fmt.Sprintf("domain: mq.example.test\nnames: [old.example.test]\ntls: {certificate: %s, key: %s}\nlimits: {org.routes: 7}\n", certificate, key)
	require.OK(t, os.WriteFile(file, []byte(text), 0o600))
	d := fixture.NewFleet(t, "--config", file)
	d.Typed("backup key", "Public key")
	d.Typed("backup create --to "+usb, "Last backup")
	public := require.Value(os.ReadFile(certificate))
	require.OK(t, os.RemoveAll(etc)) // it is lost with the machine

	onlyChosenLimit := regexp.MustCompile(`\nlimits:\n +org.routes: 7\n(\S|$)`) // not those that follow from this machine's disk
	for range 2 {                                                               // the restored server's backups have its configuration too
		data := filepath.Join(t.TempDir(), "data")
		restored := filepath.Join(data, "restored-config", "keepmq.yaml")
		d.Server.Kill()
		d.Keepmq("Start it: +keepmq serve --data "+data+" --config "+restored+"\n", "restore", "--from", usb, "--identity", "key.txt", "--data", data)
		if text := string(require.Value(os.ReadFile(restored))); strings.Contains(text, d.Dir) || !onlyChosenLimit.MatchString(text) {
			t.Errorf("the configuration is:\n%s", text)
		}
		for _, name := range fixture.Glob(data, "restored-config", "*") {
			if mode := require.Value(os.Stat(name)).Mode(); mode&0o077 != 0 {
				t.Errorf("%s has the mode %v", name, mode)
			}
		}
		if _, err := server.Try(t, data); err == nil || !strings.Contains(err.Error(), "--config "+restored) {
			t.Fatalf("a start without the domain: %v", err)
		}
		d.Dir, d.Args = data, []string{"--config", restored}
		d.Start()
		for _, name := range []string{"mq.example.test", "old.example.test", "public.example.test"} {
			config := d.Server.TLS()
			config.ServerName = name
			config.RootCAs.AppendCertsFromPEM(public)
			conn, err := (&tls.Dialer{Config: config}).DialContext(t.Context(), "tcp", d.Broker)
			require.OK(t, err)
			require.OK(t, conn.Close())
		}
		d.Typed("backup create --take-over", "Last backup")
	}
}
