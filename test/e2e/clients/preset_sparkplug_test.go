package clients

import (
	"io"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/test/framework/server"
)

func TestPresetSparkplugAcrossCrash(t *testing.T) {
	t.Parallel()
	const line, oven = "sparkplug:plant.line", "sparkplug:plant.line.oven"
	dir := filepath.Join(t.TempDir(), "data")
	first := server.Start(t, dir)
	o := (&site{Server: first, api: first.SignIn()}).org(t, "plain")
	o.addPreset(t, client.Mapping{Preset: "sparkplug"})
	user := o.user(t, "edge")
	user.Client = "line"

	edge := node(t, o.site, map[string]any{"account": user, "phase": "birth"}, "sparkplug.mjs")
	edge.next("sent")
	o.awaitChannels(t, line, "i8=-8", "i32=-32", "i64=-64", "u32=4.294967295e+09", "f=21.1", "d=0.1", "ok=1", "text=007", "motor/rpm=900")
	o.awaitChannels(t, oven, "heat=20°C")
	o.awaitPresence(t, line, true)
	first.Kill()
	edge.kill()

	second := server.Start(t, dir)
	o = &org{&site{Server: second, api: o.api.On(second)}, o.id}
	edge = node(t, o.site, map[string]any{"account": user, "phase": "data"}, "sparkplug.mjs")
	same(t, "the command", string(edge.next("command")), `[["Node Control/Rebirth","Boolean",true]]`)
	o.awaitChannels(t, oven, "heat=-5°C")
	o.awaitPresence(t, oven, true)

	if _, err := io.WriteString(edge.input, "go\n"); err != nil {
		t.Fatal(err)
	}
	edge.next("sent")
	o.awaitPresence(t, oven, false)
}
