package history

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

const probeLayout, probePayload = "celsius:i16be, humidity:u8, battery:u16le", "\x00\xe7\x37\xb8\x0b"

func TestDecodersOfMappedTypes(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	require.OK(t, os.CopyFS(d.Home, os.DirFS("../../../internal/mqtt/decoder/testdata")))
	d.Typed("type create probe --events probe/{device}", "Events")
	d.Typed("type create tracker --events tracker/{device}", "Events")
	d.Typed("type create lora --preset chirpstack", "Events")
	d.Keepmq(`"battery":3000`, "type", "decoder", "try", "probe", "--layout", probeLayout, "--base64", "AOc3uAs=")
	d.Typed("type decoder show probe", "has no decoder")
	d.Keepmq("Layout", "type", "decoder", "set", "probe", "--layout", probeLayout)
	d.Typed("type decoder try probe --hex 00e737b80b", `^{"celsius":231,"humidity":55,"battery":3000}\n$`)
	d.Typed("type decoder try tracker --descriptor-set tracker.pb --message Position --file full.bin", ":18446744073709551615,")
	d.File("outside.proto", `import "../other.proto";`)
	d.Typed("type decoder set tracker --protobuf outside.proto", "cannot import")
	d.File("tracker.proto", "\uFEFF"+strings.ReplaceAll(d.Read("tracker.proto"), "\n", "\r\n"))
	d.Typed("type decoder set tracker --protobuf tracker.proto --message Position", "common/fix.proto, tracker.proto")
	d.Keepmq("Layout", "type", "decoder", "set", "lora", "--layout", "port 2 => moisture:u8")
	d.Typed("type decoder try lora --hex 07 --port 2", `{"moisture":7}`)
	d.Typed("type set lora --preset tasmota", "decoder .* would not fit")
	d.File("large.proto", strings.Repeat("// comment\n", 30_000))
	d.Typed("type decoder set tracker --protobuf large.proto", "more than 256 KiB")
	d.Typed("type channel probe celsius --scale 0.1", "0.1")

	subscriber, _ := d.Raw(d.Someone("subscriber"), mqtt.V5, true, 0)
	defer subscriber.Close()
	subscriber.Write(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "probe/#"}}})
	subscriber.Next()
	publishAcked(d, "probe/p1", probePayload)
	if got, ok := subscriber.Next().(*mqtt.Publish); !ok || string(got.Payload) != probePayload {
		t.Errorf("the subscriber gets %+v", got)
	}
	d.Server.Kill()
	d.Start()
	publishAcked(d, "probe/p1", `{"celsius":50}`)
	hasReadings(d, "probe:p1", "celsius", 23.1, 5)

	// The second message is older, by its timestamp.
	earlier := protowire.AppendVarint([]byte{0x08}, uint64(time.Now().Unix()-60))
	publishAcked(d, "tracker/t1", "")
	publishAcked(d, "tracker/t1", d.Read("full.bin")+string(protowire.AppendBytes([]byte{0x0a}, earlier)))
	hasReadings(d, "tracker:t1", "speed", 21.3, 0)

	for _, port := range []int{2, 3} {
		publishAcked(d, "application/1/device/aa/event/up", fmt.Sprintf(`{"data":"Bw==","fPort":%d,"rxInfo":[{"rssi":-%[1]d}]}`, port))
	}
	hasReadings(d, "lora:aa", "lora.rssi", -2, -3)
	hasReadings(d, "lora:aa", "moisture", 7)
	d.Await("the port is reported", func() bool { return d.Told("on port 3") })

	dump, err := d.Command("org", "dump").Output()
	require.OK(t, err)
	d.File("org.yaml", string(dump))
	d.Typed("type decoder delete tracker --yes", "no longer decoded")
	d.Typed("apply -f org.yaml --yes", "decoder")
	d.Typed("diff -f org.yaml", "No differences")
	d.Typed("audit list", "type.decoder")
	d.Typed("org export plain1 --out all.zip", "Exported")
	d.Typed("org import all.zip --id copy01 --name Copy", "copy01")
	d.Typed("type decoder try tracker --file full.bin --org copy01", `"speed":21.3`)
}

func TestDecoderOnWatsonTopics(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	d.Typed("history enable", "")
	d.Keepmq("Layout", "type", "decoder", "set", "sensor", "--layout", probeLayout)
	d.File("schema.json", `{"properties": {"humidity": {"maximum": 100}}}`)
	d.Typed("type schema set sensor schema.json --refuse", "refused")
	d.Send(probePayload)
	d.Typed("type schema set sensor schema.json --refuse=false", "reported")
	d.Send("\x00\x00\xff\x00\x00", "\xca\xfe", "\xca\xfe")
	hasReadings(d, "sensor:sensor-1", "humidity", 55, 255)
	d.Await("both are counted", func() bool { return d.Told("2 left out") })
	d.Typed("explain refusals", "humidity must be at most 100|does not decode")
	d.Typed("type decoder show sensor", `(?s)sensor:sensor-1.*Not decoded: +2.*humidity needs 3.*Bytes: +cafe`)
	if d.Told("cafe") {
		t.Error("an alert has the bytes")
	}

	key := func(org string, rights keepmq.NewApp) *keepmq.Client {
		var app keepmq.AppWithToken
		d.API.Call(http.MethodPost, "/orgs/"+org+"/apps", rights, &app)
		return d.ClientOf(app)
	}
	d.Typed("group create north", "north")
	whole := key(d.Org, keepmq.NewApp{Role: "owner"})
	limited := key(d.Org, keepmq.NewApp{Role: "owner", Limited: true, Groups: []string{"north"}})
	stranger := key("plain1", keepmq.NewApp{Role: "owner"})
	sees := func(c *keepmq.Client, want int) {
		t.Helper()
		if got, err := c.ListDecoderFailures(t.Context(), d.Org, "sensor"); err != nil || len(got.Items) != want {
			t.Errorf("got %+v, %v; want %d failures", got, err, want)
		}
	}
	sees(whole, 1)
	sees(limited, 0)
	for c, status := range map[*keepmq.Client]int{limited: http.StatusForbidden, stranger: http.StatusNotFound} {
		other := keepmq.Decoder{Layout: "skip"}
		_, err := c.PutDecoder(t.Context(), d.Org, "sensor", other)
		d.Refuses(err, status, "")
		_, err = c.PreviewDecoder(t.Context(), d.Org, "sensor", keepmq.DecoderTrial{Decoder: other})
		d.Refuses(err, status, "")
		d.Refuses(c.DeleteDecoder(t.Context(), d.Org, "sensor"), status, "")
	}
	_, err := stranger.ListDecoderFailures(t.Context(), d.Org, "sensor")
	d.Refuses(err, http.StatusNotFound, "")

	require.OK(t, d.Command("device", "delete", "sensor:sensor-1", "--erase", "--yes").Run())
	sees(whole, 0)
	require.OK(t, d.Command("device", "create", "sensor:sensor-1").Run())
	sees(whole, 0)
}
