package mgmt

import (
	"fmt"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// A Status is what has become of a request for one device. The values are stored;
// the first four are those of the Watson IoT Platform.
type Status int

// The states of a request for one device.
const (
	Succeeded Status = iota
	Running
	Failed
	TimedOut
	Cancelled
)

func (s Status) String() string {
	return [...]string{"succeeded", "running", "failed", "timed out", "cancelled"}[s]
}

// A stage is what a device was asked last within a request. The values are stored.
type stage int

const (
	describing stage = iota // it is told which firmware is meant
	observing               // it is to say how it gets on with its firmware, and how it is now
	initiating              // it is to begin
	working                 // it has accepted, and says when it is done
	releasing               // it need not say how it gets on any more
)

// How far a device has come with what it is to do. The values are stored.
const (
	notAsked = iota
	asked    // to begin
	begun
)

// The states of a device's firmware, as the protocol has them.
const (
	idle        = 0
	downloading = 1
	downloaded  = 2
)

// The states of a firmware update; what is above has failed.
const (
	updated  = 0
	updating = 1
)

var updateFailures = map[int]string{
	2: "the device has too little memory", 3: "the connection was lost", 4: "the image could not be verified",
	5: "the image is not one for this device", 6: "the image is not where it should be",
}

// maxSends is how often a device is asked anything within one request. One that never
// gets anywhere must come to an end.
const maxSends = 20

// A target is one device of a request, as a machine that takes in what the device
// says. It works whatever order that comes in, and what of it is lost: most devices
// do not have it acknowledged.
type target struct {
	kind    kind
	status  Status
	message string
	stage   stage
	reached int
	ask     bool // it is to be asked something new
	again   bool // it may not have heard what it was asked
}

// first returns the stage with which an action begins.
func (k kind) first() stage {
	switch k {
	case firmwareDownload:
		return describing
	case firmwareUpdate:
		return observing
	}
	return initiating
}

func (t *target) enter(s stage) {
	t.stage, t.ask = s, true
	if s == initiating {
		t.reached = max(t.reached, asked)
	}
}

// end ends the request for this device. One whose firmware was observed is told that
// it need not be any more.
func (t *target) end(s Status, message string) {
	t.status, t.message = s, message
	if t.kind.isFirmware() && t.stage != describing {
		t.enter(releasing)
	}
}

// answered takes in the answer to what the device was asked last. f is what it says
// of its firmware, if anything.
func (t *target) answered(rc int, message string, f Firmware) {
	ok := rc >= 200 && rc < 300
	switch {
	case t.status != Running:
	case !ok && t.stage == initiating && t.reached == begun:
		t.stage = working // it was asked twice
	case !ok:
		t.end(Failed, refusalText(rc, message))
	case t.stage == describing:
		t.enter(observing)
	case t.stage == observing:
		t.observed(f)
	case t.stage == initiating && t.kind == custom:
		t.end(Succeeded, safetext.Bytes(message, maxQuoted))
	case t.stage == initiating:
		t.stage = working
	}
}

func refusalText(rc int, message string) string {
	if message == "" {
		message = map[int]string{400: "it is not in the state for this", 500: "it failed", 501: "it does not support this"}[rc]
	}
	return safetext.Bytes(fmt.Sprintf("the device answered %d: %s", rc, message), maxQuoted)
}

// NoResult is the message for an update after which a device has neither reported a result nor named the new version.
const NoResult = "the device restarted without reporting the result of its update"

// observed goes on from how the device's firmware is now: it may have restarted since
// it was asked to begin.
func (t *target) observed(f Firmware) {
	state, update := f.state(), f.update()
	switch {
	case t.reached == notAsked:
		t.enter(initiating)
	case t.kind == firmwareDownload && state == downloaded:
		t.end(Succeeded, "")
	case t.kind == firmwareDownload && state == downloading, t.kind == firmwareUpdate && update == updating:
		t.stage, t.reached = working, begun
	case t.kind == firmwareDownload:
		t.reached = notAsked
		t.enter(describing)
	case update > updating:
		t.end(Failed, updateFailure(update))
	case state == downloaded:
		t.enter(initiating)
	default: // idle with the status 0 is also how a device starts after a power cut
		t.end(Failed, NoResult)
	}
}

func updateFailure(n int) string {
	if s := updateFailures[n]; s != "" {
		return s
	}
	return fmt.Sprintf("the device reports the update status %d", n)
}

// notified takes in what a device says of its firmware by itself: f has only what
// has changed. It may come before the device's answer.
func (t *target) notified(f Firmware) {
	if t.status != Running || !t.kind.isFirmware() || t.reached == notAsked {
		return
	}
	state, update := f.state(), f.update()
	switch {
	case update > updating:
		t.end(Failed, updateFailure(update))
	case t.kind == firmwareDownload && state == downloaded, t.kind == firmwareUpdate && update == updated:
		t.end(Succeeded, "")
	case t.kind == firmwareDownload && state == downloading, t.kind == firmwareUpdate && update == updating:
		t.reached = begun
	}
}

// managed takes in that the device said that it is managed, as it does after each
// start, and perhaps in between. updated says that it has the firmware that it was to
// get.
func (t *target) managed(updated bool) {
	switch {
	case t.status != Running:
	case t.kind.isFirmware():
		switch {
		case t.kind == firmwareUpdate && (t.reached == begun || t.stage == working) && updated:
			t.end(Succeeded, "")
		case t.stage == describing:
			t.again = true
		default:
			t.enter(observing) // a restart has made it forget that it is observed
		}
	case t.stage == working:
		t.end(Succeeded, "")
	default:
		t.again = true
	}
}
