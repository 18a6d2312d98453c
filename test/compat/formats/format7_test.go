package formats

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// The last release with format 7 wrote this folder, and a backup of it. The plain organisation
// plant1 records by topic, and has a device that could not connect. The home house1 has a lamp.
func TestFormat7(t *testing.T) {
	t.Parallel()
	d := unpack(t, "format7")
	hasOldTopics(d)
	restore(d)
	hasOldTopics(d)
}

func hasOldTopics(d *fixture.Installation) {
	var secrets struct{ Key, Token, HomeKey, HomeToken, DeviceToken string }
	text, err := os.ReadFile(filepath.Join(d.Home, "secrets.json"))
	require.OK(d.T, err)
	require.OK(d.T, json.Unmarshal(text, &secrets))
	d.Start()
	defer d.Server.Kill()

	transport := &http.Transport{TLSClientConfig: d.TLS.Clone()}
	defer transport.CloseIdleConnections()
	ctx := d.T.Context()
	address := fmt.Sprint("https://localhost:", d.Server.HTTPSPort)
	api := keepmq.Client{Server: address, Key: secrets.Key, Token: secrets.Token, HTTP: &http.Client{Transport: transport}}
	_, err = api.PutMapping(ctx, "plant1", "meter", keepmq.Mapping{Events: []string{"site/+/{device}/data"}})
	require.OK(d.T, err)
	d.Await("the retained message gives a device", func() bool {
		_, err := api.GetDevice(ctx, "plant1", "meter", "m2")
		return err == nil
	})
	channels, err := api.ListChannels(ctx, "plant1", keepmq.ListChannelsQuery{Device: "site/hall/m2/data"})
	if err != nil || len(channels.Items) != 1 {
		d.T.Errorf("the topic's history is %+v: %v", channels, err)
	}

	c, _ := d.Raw(fixture.Account{Client: "d:plant1:meter:m1", User: "use-token-auth", Password: secrets.DeviceToken}, mqtt.V5, true, 0)
	defer c.Close()
	c.Write(&mqtt.Publish{PacketID: 8, QoS: 1, Topic: []byte("site/hall/m1/data"), Payload: []byte("1")})
	if ack := c.Acknowledgement(); ack == nil || ack.Code != mqtt.NotAuthorized {
		d.T.Errorf("the old device has gained a topic: %+v", ack)
	}

	api.Key, api.Token = secrets.HomeKey, secrets.HomeToken
	d.Await("the home's lamp is a device", func() bool {
		l, err := api.ListDevices(ctx, "house1", keepmq.ListDevicesQuery{})
		return err == nil && len(l.Items) == 1
	})
}
