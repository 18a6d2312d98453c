package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/device/desired/document"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// recentCommands is how many of a device's commands are searched for a control's last command.
const recentCommands = 20

// A ControlState is what a control shows of one device. Positions are On, Off or a number, and "" if they are unknown.
type ControlState struct {
	Allowed bool   // the viewer may use it
	Actual  string // the position that the device has reported
	Wanted  string // the requested position, which the device has not reached yet
	Status  string
	Level   string    // of the status
	Since   time.Time // of a command
}

// fillControls fills a table, and adds to each row whether its device has followed.
func (l *loader) fillControls(ctx context.Context, c *Content) error {
	if err := l.fillRows(ctx, c); err != nil {
		return err
	}
	c.Rows = slices.DeleteFunc(c.Rows, func(row Row) bool { return !row.IsDevice() || row.source.Deleted })
	toUse, fill := rbac.DeviceManage, l.fillDesired
	if c.Control.Key == "" {
		toUse, fill = rbac.CommandPublish, l.fillLastCommand
	}
	mayRead, err := l.permitted(ctx, rbac.CommandReceive)
	if err != nil {
		return err
	}
	mayUse, err := l.permitted(ctx, toUse)
	if err != nil {
		return err
	}
	for i := range c.Rows {
		row := &c.Rows[i]
		row.Control = &ControlState{Allowed: mayRead(row.Source) && mayUse(row.Source)}
		if !mayRead(row.Source) {
			c.note("seeing the position needs the permission %s, and changing it also %s", rbac.CommandReceive, toUse)
			continue
		}
		if !row.Control.Allowed {
			c.note("using this needs the permission %s", toUse)
		}
		if err := fill(ctx, c.Panel, row); err != nil && errs.CodeOf(err) != errs.NotFound { // it was deleted just now
			return err
		}
	}
	return nil
}

// permitted returns a function that reports whether the viewer has a permission for a device.
func (l *loader) permitted(ctx context.Context, p rbac.Permission) (func(source string) bool, error) {
	_, reach, err := l.s.Devices.Reach(ctx, l.caller.actor, l.caller.org, p, rbac.SomeDevices)
	if errs.CodeOf(err) == errs.Denied {
		return func(string) bool { return false }, nil
	}
	if err != nil {
		return nil, err
	}
	m, err := l.s.Devices.Matcher(ctx, reach, selector.Selector{})
	return m.Has, err
}

func (l *loader) fillDesired(ctx context.Context, p Panel, row *Row) error {
	name := deviceName(row.Source)
	state, err := l.s.Desired.Get(ctx, l.caller.actor, downlink.Device{Org: l.caller.org, Type: name.Type, ID: name.ID})
	if err != nil {
		return err
	}
	path, err := document.ParsePath(p.Control.Key)
	if err != nil {
		return err
	}
	reported, hasReported := state.Reported.At(path)
	wanted, isWanted := state.Desired.At(path)
	_, differs := state.Delta.At(path)
	x := row.Control
	x.Actual = p.positionOf(string(reported.JSON()))
	switch {
	case differs:
		x.Wanted, x.Level = p.positionOf(string(wanted.JSON())), Warning
		x.Status = cmp.Or(state.Warning, "waiting for the device")
	case !hasReported:
		x.Status = "not reported yet"
	case isWanted && x.Actual != "":
		x.Status, x.Level = "the device has followed", Good
	default:
		x.Status = "as reported"
	}
	if hasReported && x.Actual == "" {
		x.Status += fmt.Sprintf("; it has %.40s", reported.JSON())
	}
	return nil
}

// positionOf returns the position in which a control has a value, or "".
func (p Panel) positionOf(value string) string {
	if p.Kind == KindSlider {
		if _, err := strconv.ParseFloat(value, 64); err != nil {
			return ""
		}
		return value
	}
	have, err := fieldOf(value)
	if err != nil || value == "" {
		return ""
	}
	for _, position := range []string{On, Off} {
		want, _ := fieldOf(p.Control.valueOf(position)) // one that is no value matches none
		isSame := len(document.Diff(document.Object{"": want}, document.Object{"": have})) == 0
		if isSame && (position == On || p.Kind == KindSwitch) {
			return position
		}
	}
	return ""
}

// positionOfReading is positionOf for a recorded value, where true and ON may have become 1.
func (p Panel) positionOfReading(last *tsdb.Point) string {
	value := reading.PlainText(last.Text)
	if last.Count > 0 {
		value = reading.FormatNumber(last.Mean(), reading.WithoutSpelling(last.Mean(), last.Residue))
	}
	if position := p.positionOf(value); position != "" || p.Kind != KindSwitch {
		return position
	}
	usual := map[string]string{"1": On, "true": On, "on": On, "0": Off, "false": Off, "off": Off}
	meant := usual[strings.ToLower(value)]
	if meant != "" && usual[strings.ToLower(p.Control.valueOf(On))] == Off { // a relay that is on at false
		return map[string]string{On: Off, Off: On}[meant]
	}
	return meant
}

// fillLastCommand takes the status from the last command that the control could have sent, and the
// position from the panel's channel or else from that command, if it has succeeded.
func (l *loader) fillLastCommand(ctx context.Context, p Panel, row *Row) error {
	recent, _, err := l.s.Commands.List(ctx, l.caller.actor, l.caller.org, deviceName(row.Source), iam.Page{Limit: recentCommands})
	if err != nil {
		return err
	}
	x := row.Control
	for _, sent := range recent {
		position := p.positionOfCommand(sent)
		if position == "" {
			continue
		}
		x.Status, x.Level, x.Since = statusWords(sent), Warning, sent.Created
		switch {
		case sent.Status == command.Succeeded && sent.Doubt == "":
			x.Level, x.Actual = Good, position
		case sent.Status == command.Failed || sent.Status == command.Expired || sent.Status == command.Cancelled:
			x.Level = Critical
		default:
			x.Wanted = position
		}
		break
	}
	if last := firstValue(*row).Last; last != nil {
		x.Actual = p.positionOfReading(last)
	}
	return nil
}

// positionOfCommand returns the position in which the control sends a command, or "".
func (p Panel) positionOfCommand(sent command.Command) string {
	if sent.Name != p.Control.Command || sent.Management {
		return ""
	}
	payload := string(sent.Payload)
	if p.Kind == KindSlider {
		prefix, _, _ := strings.Cut(p.payloadPattern(), valuePlace)
		value := leadingNumber.FindString(strings.TrimPrefix(payload, prefix))
		if payload != p.payload(value) {
			return ""
		}
		return value
	}
	for _, position := range []string{On, Off} {
		if payload == cmp.Or(p.payload(p.Control.valueOf(position)), "{}") {
			return position
		}
	}
	return ""
}

var leadingNumber = regexp.MustCompile(`^-?\d+(\.\d+)?`)

func statusWords(c command.Command) string {
	words := string(c.Status)
	switch c.Status {
	case command.Queued:
		words = "waiting for the device"
	case command.Sent, command.Delivered:
		words += ", not confirmed"
	case command.Failed:
		words += fmt.Sprintf(": %.80s", cmp.Or(c.Reason, string(c.Reply)))
	default:
	}
	if c.Doubt != "" {
		words += " (" + string(c.Doubt) + ")"
	}
	return words
}
