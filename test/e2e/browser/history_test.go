package browser

import (
	"math"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmq/keepmq/test/framework/mailbox"
	"github.com/keepmq/keepmq/test/framework/server"
)

func TestHistory(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"), "--config", mailbox.New(t, mailbox.Options{}).Config(t))
	api := s.SignIn()
	for k, channel := range []string{"celsius", "<b>humidity"} {
		var times, values []float64
		for i := range 1400 {
			times = append(times, float64(time.Now().Add(-time.Duration(i)*time.Minute).UnixMilli()))
			values = append(values, 20+math.Round(50*math.Sin(float64(i)/float64(200-k*90))+float64(i*7%5))/10)
		}
		api.Call(http.MethodPost, "/orgs/"+s.Org+"/readings", map[string]any{"device": "sensor-1", "channel": channel, "times": times, "values": values}, nil)
	}
	compare(t, run(t, s, "history.mjs", map[string]any{}), map[string]string{
		"plots":      `["<b>humidity","celsius"]`,
		"too wide":   `[]`,
		"axe":        `[]`,
		"complaints": `[]`,
	})
}
