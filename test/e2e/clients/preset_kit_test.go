package clients

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
)

// A publisher is a connection that stays open.
type publisher struct {
	t *testing.T
	mqtt.Client
}

func (o *org) publisher(t *testing.T, a account) publisher {
	t.Helper()
	c, _ := o.paho311(t, o.pahoOptions("ssl", a))
	return publisher{t, c}
}

// send publishes pairs of topics and payloads.
func (p publisher) send(retain bool, pairs ...string) {
	p.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		done(p.t, pairs[i], p.Publish(pairs[i], 1, retain, pairs[i+1]))
	}
}

// addPreset makes a type that is named after its preset.
func (o *org) addPreset(t *testing.T, m client.Mapping) {
	t.Helper()
	m.Register = 100
	o.call(t, http.MethodPost, o.path("/types"), map[string]any{"id": m.Preset, "mapping": m}, nil)
}

// awaitChannels waits until a device has exactly these channels, each as NAME=VALUE with its unit.
func (o *org) awaitChannels(t *testing.T, device string, want ...string) {
	t.Helper()
	slices.Sort(want)
	require.EventuallyOK(t, timeout, "the channels are recorded", func() error {
		var page struct{ Items []client.Channel }
		if err := o.api.Do(http.MethodGet, o.path("/channels?device="+url.QueryEscape(device)), nil, &page); err != nil {
			return err
		}
		var got []string
		for _, c := range page.Items {
			value := c.Last.Text + c.Last.Digits
			if value == "" {
				value = fmt.Sprint(c.Last.Value)
			}
			got = append(got, c.Channel+"="+value+c.Unit)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("%s has the channels %q, want %q", device, got, want)
		}
		return nil
	})
}

func (o *org) devicePath(device string) string {
	return o.path("/devices/" + strings.Replace(device, ":", "/", 1))
}

func (o *org) awaitPresence(t *testing.T, device string, online bool) {
	t.Helper()
	require.EventuallyOK(t, timeout, "the device's presence is known", func() error {
		var c client.Connection
		err := o.api.Do(http.MethodGet, o.devicePath(device)+"/connection", nil, &c)
		if err == nil && c.Connected != online {
			return fmt.Errorf("%s is online: %v, want %v", device, c.Connected, online)
		}
		return err
	})
}

// about returns a device's name, manufacturer, model and firmware.
func (o *org) about(t *testing.T, device string) string {
	t.Helper()
	var d client.Device
	o.call(t, http.MethodGet, o.devicePath(device), nil, &d)
	return strings.Join([]string{d.Info.Description, d.Info.Manufacturer, d.Info.Model, d.Info.FirmwareVersion}, "|")
}
