package mapper

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

func TestKeysThatKeepADeviceTogether(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		key, templates string
		want           bool
	}{
		{"+/{key}/#", "data/{device}/{channel} status/{device}", true},
		{"{key}/{key}/#", "meter/{device} meter/{device}/status", true},
		{"site/{key}/{key}/#", "site/{device}/{device}", true},
		{"{key}/{key}/#", "data/{device} status/{device}", false},
		{"+/{key}/#", "{device}/{device}/data status/{device}/{device}", false},
		{"site/{key}/#", "site/+/{device}", false},
		{"site/{key}/#", "+/{device}", false},
		{"{key}/{key}/#", "{device}/{channel}", false},
	} {
		if got := keepsTogether(engine.Layout{Key: c.key}, strings.Fields(c.templates)); got != c.want {
			t.Errorf("%s with the key %s: %v", c.templates, c.key, got)
		}
	}
}

// A backlog in a device's former partition may say that it is offline. Its present one must then mention it again.
func TestDeviceOfTwoRelays(t *testing.T) {
	t.Parallel()
	var former, present Registrar
	var d device
	d.Store(true)
	d.settleWith(&present)
	d.settleWith(&present)
	d.settleWith(&former)
	d.Store(false)
	if len(present.unsettled) != 1 || len(former.unsettled) != 1 {
		t.Errorf("recalled: %v and %v", present.unsettled, former.unsettled)
	}
}
