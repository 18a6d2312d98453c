package backup

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/mailbox"
)

func TestRetainedMessagesOfErasedDevicesStayGoneOnPlainTopics(t *testing.T) {
	t.Parallel()
	d, usb := fixture.New(t, filepath.Join(t.TempDir(), "data")), t.TempDir()
	d.Typed("type create meter --events site/{device}/data", "meter")
	var user struct{ Password string }
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/users", map[string]any{"name": "meters"}, &user)
	c, _ := d.Endpoint.Raw(fixture.Account{Client: "c", User: d.Org + "/meters", Password: user.Password}, mqtt.V5, true, 0)
	defer c.Close()
	for i := range 200 { // so that the messages are restored well after the devices
		c.Write(&mqtt.Publish{Topic: fmt.Append(nil, "pictures/", i), Payload: make([]byte, 100_000), QoS: 1, PacketID: 8, Retain: true})
		c.Acknowledgement()
	}
	for i, id := range []string{"erased", "moved", "kept"} {
		c.Write(&mqtt.Publish{Topic: []byte("site/" + id + "/data"), Payload: []byte(`{"v":1}`), QoS: 1, PacketID: uint16(i + 1), Retain: true})
		d.Await("the device appears", func() bool { return d.Command("device", "show", "meter:"+id).Run() == nil })
	}
	d.Typed("group create east", "east")
	d.Typed("group create west", "west")
	d.Typed("group add east meter:moved", "")
	d.Typed("backup key", "Public key")
	d.Typed("backup create --to "+usb, "Last backup")
	d.Typed("device delete meter:erased --erase --yes", "rased")
	d.Typed("device handover meter:moved --to west --yes", "west")
	for range 2 {
		d.Typed("restore --yes --from "+usb+" --org "+d.Org, "Restored")
		list := string(require.Value(d.Command("retained", "list", "site/#").Output()))
		if strings.Count(list, "site/") != 1 || !strings.Contains(list, "site/kept/data") {
			t.Fatalf("the retained messages are:\n%s", list)
		}
	}
}

// Somebody restores too early a backup, creates a missing client again, and then restores the right backup.
func TestClientCreatedAgainAfterARestoreKeepsItsNewSecret(t *testing.T) {
	t.Parallel()
	for _, first := range []string{"organisation", "server"} {
		t.Run(first, func(t *testing.T) {
			t.Parallel()
			d, usb := fixture.New(t, filepath.Join(t.TempDir(), "data")), t.TempDir()
			create := func() string {
				var user struct{ Password string }
				d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/users", map[string]any{"name": "late"}, &user)
				return user.Password
			}
			d.Typed("backup key", "Public key")
			d.Typed("backup create --to "+usb, "Last backup")
			former := create()
			d.Typed("backup create", "Last backup")
			backups := backupPlace(d).Backups
			early, late := backups[0].Format(time.RFC3339Nano), backups[1].Format(time.RFC3339Nano)
			if first == "server" {
				d.Server.Stop()
				d = d.Restored(usb, []string{"--at", early})
			} else {
				d.Typed("restore --yes --from "+usb+" --org "+d.Org+" --at "+early, "Restored")
			}
			present := create()
			d.Typed("restore --yes --from "+usb+" --org "+d.Org+" --at "+late, "replaced MQTT user +late")
			d.Typed("backup undelete late --org "+d.Org, "^[^w]")
			for password, works := range map[string]bool{former: false, present: true} {
				c, ack := d.Endpoint.Raw(fixture.Account{Client: "c", User: d.Org + "/late", Password: password}, mqtt.V5, true, 0)
				c.Close()
				if ack == nil || (ack.Code == 0) != works {
					t.Errorf("with the present password: %t; CONNACK %+v", works, ack)
				}
			}
		})
	}
}

func TestRestoreNamesTheDeletedDataThatItBringsBack(t *testing.T) {
	t.Parallel()
	d, usb, files := fixture.New(t, filepath.Join(t.TempDir(), "data")), t.TempDir(), t.TempDir()
	readings, firmware := filepath.Join(files, "readings.csv"), filepath.Join(files, "firmware")
	require.OK(t, os.WriteFile(readings, []byte("time,a,b\n2025-05-20T10:00:00Z,1,2\n"), 0o600))
	require.OK(t, os.WriteFile(firmware, []byte("firmware"), 0o600))
	d.Typed("history enable", "")
	for _, topic := range []string{"early", "whole", "part"} {
		d.Typed("history import "+readings+" --device "+topic, "Imported")
	}
	d.Typed("artifact push fw 1.0.0 "+firmware, "")
	d.Typed("history delete early --yes", "")
	d.Typed("group create north", "")
	d.Typed("backup key", "Public key")
	d.Typed("backup create --to "+usb, "Last backup")
	d.Typed("group delete north --yes", "")
	d.Typed("history delete whole --yes", "")
	d.Typed("history delete part a --since 2025-05-20T00:00:00Z --until 2025-05-21T00:00:00Z --yes", "")
	d.Typed("history set --raw-days 3000 --yes", "")
	d.Typed("artifact delete fw 1.0.0 --yes", "")

	const listed = `(?s)undone these deletions.*fw@1.0.0 is back, in quarantine.*group north is back.*` +
		`readings of part "a" from 2025-05-20T00:00:00Z until 2025-05-21T00:00:00Z are back[^\n]*\n[^\n]*readings of whole are back.*it had been set to raw_days=3000`
	check := func(restored *fixture.Installation) {
		restored.Typed("artifact list fw", "1.0.0 .*quarantined")
		restored.Typed("history export whole", "whole,a,1")
		restored.Await("the owners are told", func() bool {
			return strings.Contains(restored.Alert(d.Org, "restore.undecided"), "Deleted data is back")
		})
		record := string(require.Value(restored.Command("audit", "list", "--org", d.Org, "--action", "org.restore", "--json").Output()))
		if !strings.Contains(record, "readings of whole") || strings.Contains(record, "early") {
			t.Errorf("the audit records are %s", record)
		}
	}
	d.Typed("restore --yes --from "+usb+" --org "+d.Org, listed)
	check(d)
	d.Server.Stop()
	check(d.Restored(usb, nil))
}

// An edge agent sends its last readings again after a restore.
func TestDeletedReadingsThatAreSentAgainStayDeleted(t *testing.T) {
	t.Parallel()
	d, usb := newBackupFixture(t), t.TempDir()
	at := func(minutesAgo int) string {
		return time.Now().Add(-time.Duration(minutesAgo) * time.Minute).UTC().Format(time.RFC3339)
	}
	deleted, kept := `{"time":"`+at(20)+`","m":1}`, `{"time":"`+at(10)+`","m":2}`
	d.Send(deleted, kept)
	d.Recorded("sensor-1", "m", 2)
	d.Typed("history delete sensor-1 m --yes --since "+at(30)+" --until "+at(15), "Deleted 1 reading")
	d.Typed("backup create --to "+usb, "Last backup")
	check := func(restored *fixture.Installation) {
		restored.Send(deleted, kept, `{"m":3}`)
		if got := restored.Recorded("sensor-1", "m", 2); !slices.Equal(got, []float64{2, 3}) {
			t.Errorf("the readings are %v", got)
		}
		restored.Await("the owner is told", func() bool { return restored.Told("stay deleted") })
	}
	d.Typed("restore --yes --from "+usb+" --org "+d.Org, "Restored")
	check(d)
	d.Server.Stop()
	check(d.Restored(usb, nil))
}

func TestTakeOverIsRefusedIfTheOriginalHasRevokedSince(t *testing.T) {
	t.Parallel()
	d, usb := newBackupFixture(t), t.TempDir()
	d.Typed("backup create --to "+usb, "Last backup")
	early := d.Restored(usb, nil)
	d.Typed("device rotate sensor-1", "")
	d.Server.Stop()
	late := d.Restored(usb, nil)
	early.Typed("backup create --take-over", "the place "+usb+" has revocations.*restore again from that place")
	late.Typed("backup create --take-over", "Last backup")
	early.Typed("backup create --take-over", "Last backup")
}

func TestImportNamesTheDesiredStateThatWasHeld(t *testing.T) {
	t.Parallel()
	d, usb := newBackupFixture(t), t.TempDir()
	d.Typed("state set sensor-1 interval=30", "")
	d.Typed("backup create --to "+usb, "Last backup")
	d.Typed("restore --yes --from "+usb+" --org "+d.Org, "Restored")
	d.Typed("org export --out all.zip", "Exported")
	d.Typed("org import all.zip --id copy01 --name Copy", `Before devices connect, check those \(1\)`)
}

func TestMailOfARestoredCopySaysSo(t *testing.T) {
	t.Parallel()
	const address, mark = "cy@example.com", "from a restored server"
	mail := mailbox.New(t, mailbox.Options{})
	config := []string{"--config", mail.Config(t)}
	d, usb := newBackupFixture(t, config...), t.TempDir()
	d.Typed("contact create cy --email "+address, "cy")
	follow(d, mail.Next(t, address, 0).Path("/confirm-contact/"))
	d.Typed("backup create --to "+usb, "Last backup")
	d.Server.Stop()
	restored := d.Restored(usb, nil, config...)
	restored.Typed("contact test cy", "")
	restored.Typed("backup create --take-over", "Last backup")
	restored.Typed("contact test cy", "")
	for i, want := range []bool{true, false} {
		if text := mail.Next(t, address, i+1).Text; strings.Contains(text, mark) != want {
			t.Errorf("e-mail %d says: %s", i+1, text)
		}
	}
}

func TestImportLeavesOutWhatWouldExpireAtOnce(t *testing.T) {
	t.Parallel()
	d, file := fixture.New(t, filepath.Join(t.TempDir(), "data")), filepath.Join(t.TempDir(), "readings.csv")
	daysAgo := func(n int) string { return time.Now().AddDate(0, 0, -n).UTC().Format(time.RFC3339) }
	require.OK(t, os.WriteFile(file, []byte("time,n,text\n"+daysAgo(100)+",1,a\n"+daysAgo(20)+",2,b\n"+daysAgo(1)+",3,c\n"), 0o600))
	d.Typed("history enable --raw-days 10 --minute-days 30 --hour-days 30 --day-days 30 --yes", "")
	out, err := d.Command("history", "import", file, "--device", "logger").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "left out 3 of") || !strings.Contains(string(out), "the retention keeps nothing") {
		t.Errorf("%v: %s", err, out)
	}
	d.Typed("history import "+file+" --device logger --skip", "")
}

func TestRestoreKeepsRaisedLimitsAndPausesWhatAnOlderRuleStarts(t *testing.T) {
	t.Parallel()
	d, usb := newBackupFixture(t), t.TempDir()
	d.Typed("limit set org.history_bytes=200000 client.session_expiry=1h", "200000")
	for _, name := range []string{"same", "changed", "deleted"} {
		d.Typed("alarm rule create "+name+" --channel n --below 0", "below 0")
		d.Typed("automation create "+name+" --on-alarm "+name+" --command heat", name)
	}
	d.Keepmq("Last backup", "backup", "create", "--to", usb)
	d.Typed("limit set org.history_bytes=900000 client.session_expiry=2h", "offline now keep the expiry")
	d.Typed("alarm rule set changed --below -40", "below -40")
	d.Typed("alarm rule delete deleted --yes", "deleted")
	d.Server.Stop()
	c := d.Restored(usb, nil)
	d.Start()
	d.Keepmq(`(?s)alarm rule "changed" is back.*alarm rule "deleted" is back`, "restore", "--from", usb, "--org", d.Org, "--yes")
	for _, restored := range []*fixture.Installation{c, d} {
		restored.Typed("limit list", `org.history_bytes.* 900000`)
		restored.Typed("limit list", `client.session_expiry.* (7200|2h)`)
		for name, want := range map[string]bool{"same": false, "changed": true, "deleted": true} {
			var x struct{ Paused bool }
			restored.API.Call(http.MethodGet, "/orgs/"+d.Org+"/automations/"+name, nil, &x)
			if x.Paused != want {
				t.Errorf("the automation of the %s rule: paused is %v", name, x.Paused)
			}
		}
	}
}

func TestRestoreKeepsTheLaterChoiceOfRecordedTopics(t *testing.T) {
	t.Parallel()
	d, usb := fixture.NewFleet(t), t.TempDir()
	d.Typed("history enable --org plain1 --topic cam/# --topic temp/#", "cam/#")
	d.Typed("backup key", "Public key")
	d.Typed("backup create --to "+usb, "Last backup")
	d.Typed("history set --org plain1 --topic temp/#", "temp/#")
	d.Typed("restore --yes --org plain1 --from "+usb, "Restored")
	for _, restored := range []*fixture.Installation{d, d.Restored(usb, nil)} {
		var settings struct{ Topics []string }
		restored.API.Call(http.MethodGet, "/orgs/plain1/recording", nil, &settings)
		if !slices.Equal(settings.Topics, []string{"temp/#"}) {
			t.Errorf("the history records %q", settings.Topics)
		}
	}
}

func TestVersionKeepsItsFileAfterARestore(t *testing.T) {
	t.Parallel()
	d, usb := newBackupFixture(t), t.TempDir()
	first, other := d.File("first.bin", "first"), d.File("other.bin", "other")
	d.Typed("backup create --to "+usb, "Last backup")
	d.Typed("artifact push fw 1 "+first, "available")
	d.Typed("artifact push fw 2 "+first, "available")
	d.Typed("artifact quarantine fw 2 --reason bricks", "quarantined")
	d.Server.Stop()
	check := func(restored *fixture.Installation) {
		t.Helper()
		if out, err := restored.Command("artifact", "push", "fw", "1", other).CombinedOutput(); err == nil {
			t.Errorf("the version has got another file: %s", out)
		}
		restored.Typed("artifact push fw 1 "+first, "available")
		restored.Typed("artifact push fw 2 "+first, "quarantined")
	}
	check(d.Restored(usb, nil))
	d.Start()
	d.Typed("restore --yes --from "+usb+" --org "+d.Org, "Restored")
	check(d)
}
