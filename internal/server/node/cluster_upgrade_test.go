package node

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

func TestNewerChanges(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	expiry := object{"client.session_expiry": int64(60)}
	for _, c := range []struct {
		action string
		detail object
		want   string
	}{
		{"type.channels", object{"channels": "f", "formulas": "f: c*2"}, "a formula"},
		{"type.channels", object{"channels": "c"}, ""},
		{"type.decoder", object{"layout": "u8"}, "a decoder"},
		{"type.decoder", object{"deleted": true}, ""},
		{"bridge.update", object{"mqtt_version": "3.1.1"}, "a bridge with MQTT 3.1.1"},
		{"bridge.update", object{"mqtt_version": "5"}, ""},
		{"org.limits", object{"limits": expiry, "before": object{}}, "the limit client.session_expiry"},
		{"org.limits", object{"limits(device)": expiry}, "the limit client.session_expiry"},
		{"org.limits", object{"limits": expiry, "before": expiry}, ""},
		{"org.limits", object{"limits": object{}, "before": expiry}, ""},
		{"automation.delete", nil, ""},
		{"lock.create", nil, ""},
	} {
		got := ""
		refuse := func(_ cluster.Release, what string) error { return errors.New(what) }
		if err := checkNewerChange(audit.Event{Action: c.action, Detail: c.detail}, refuse); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s %v is refused as %q, want %q", c.action, c.detail, got, c.want)
		}
	}
}

// What takes access away must never wait for an upgrade.
func TestNoRevocationWaitsForAnUpgrade(t *testing.T) {
	t.Parallel()
	for _, c := range newerChanges {
		for action := range strings.FieldsSeq(c.actions) {
			_, verb, _ := strings.Cut(action, ".")
			if !slices.Contains([]string{"create", "update", "limits", "channels", "decoder"}, verb) {
				t.Errorf("%s waits for an upgrade", action)
			}
		}
	}
}
