package mgmt

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A word is one thing that a device says while it gets its firmware.
type word struct {
	name string
	say  func(*target)
}

func number(n int) *int { return &n }

var (
	accepted    = word{"202", func(t *target) { t.answered(202, "", Firmware{}) }}
	beginsLoad  = word{"state 1", func(t *target) { t.notified(Firmware{State: number(downloading)}) }}
	hasLoaded   = word{"state 2", func(t *target) { t.notified(Firmware{State: number(downloaded)}) }}
	beginsWrite = word{"update 1", func(t *target) { t.notified(Firmware{UpdateStatus: number(updating)}) }}
	isIdle      = word{"state 0", func(t *target) { t.notified(Firmware{State: number(idle)}) }}
	hasWritten  = word{"update 0", func(t *target) { t.notified(Firmware{UpdateStatus: number(updated)}) }}
	failed      = word{"update 4", func(t *target) { t.notified(Firmware{UpdateStatus: number(4)}) }}
)

// orders calls do with everything that can come of words: in any order, and any of them
// lost.
func orders(words []word, do func([]word)) {
	var walk func(rest, so []word)
	walk = func(rest, so []word) {
		do(so)
		for i := range rest {
			walk(slices.Concat(rest[:i], rest[i+1:]), append(slices.Clone(so), rest[i]))
		}
	}
	walk(words, nil)
}

// Whatever order a device's words come in, and whatever is lost of them, the request
// ends with the word that says so, and with no other.
func TestAnyOrder(t *testing.T) {
	for _, x := range []struct {
		kind  kind
		words []word
		last  word
		want  Status
	}{
		{firmwareDownload, []word{accepted, beginsLoad, hasLoaded}, hasLoaded, Succeeded},
		{firmwareDownload, []word{accepted, beginsLoad, isIdle, failed}, failed, Failed},
		{firmwareUpdate, []word{accepted, beginsWrite, isIdle, hasWritten}, hasWritten, Succeeded},
		{firmwareUpdate, []word{accepted, beginsWrite, isIdle, failed}, failed, Failed},
	} {
		orders(x.words, func(words []word) {
			tt := target{kind: x.kind, status: Running}
			tt.enter(initiating)
			var names []string
			heard := false
			for _, w := range words {
				w.say(&tt)
				names = append(names, w.name)
				heard = heard || w.name == x.last.name
				want := Running
				if heard {
					want = x.want
				}
				if tt.status != want {
					t.Fatalf("after %s: %v, want %v", strings.Join(names, ", "), tt.status, want)
				}
			}
			if heard != (tt.stage == releasing) {
				t.Errorf("after %s: stage %d", strings.Join(names, ", "), tt.stage)
			}
		})
	}
}

// A device that restarts is observed again, and goes on from how it is.
func TestRestarted(t *testing.T) {
	state := func(s, u int) Firmware { return Firmware{State: number(s), UpdateStatus: number(u)} }
	for _, x := range []struct {
		kind   kind
		now    Firmware
		status Status
		stage  stage
	}{
		{firmwareDownload, state(idle, updated), Running, describing},
		{firmwareDownload, Firmware{}, Running, describing},
		{firmwareDownload, state(downloading, updated), Running, working},
		{firmwareDownload, state(downloaded, updated), Succeeded, releasing},
		{firmwareUpdate, state(idle, updated), Failed, releasing},
		{firmwareUpdate, state(idle, updating), Running, working},
		{firmwareUpdate, state(idle, 5), Failed, releasing},
		{firmwareUpdate, state(downloaded, updated), Running, initiating},
		{firmwareUpdate, Firmware{}, Failed, releasing},
	} {
		for _, before := range []stage{initiating, working} {
			tt := target{kind: x.kind, status: Running}
			tt.enter(initiating)
			tt.stage = before
			tt.managed(false)
			if tt.stage != observing || !tt.ask {
				t.Errorf("%+v: after a restart: stage %d", x, tt.stage)
			}
			tt.answered(200, "", x.now)
			if tt.status != x.status || tt.stage != x.stage {
				t.Errorf("%s: %v at stage %d, want %v at %d", fmt.Sprintf("kind %d, state %d, update %d", x.kind, x.now.state(), x.now.update()), tt.status, tt.stage, x.status, x.stage)
			}
		}
	}
	tt := target{kind: firmwareUpdate, status: Running, stage: working, reached: begun}
	if tt.managed(true); tt.status != Succeeded {
		t.Errorf("with its new firmware: %v", tt.status)
	}
}

// A device that was asked twice answers the second time that it is busy.
func TestAskedTwice(t *testing.T) {
	tt := target{kind: firmwareDownload, status: Running}
	tt.enter(initiating)
	beginsLoad.say(&tt)
	tt.answered(400, "busy", Firmware{})
	if tt.status != Running || tt.stage != working {
		t.Errorf("%v at stage %d", tt.status, tt.stage)
	}
}
