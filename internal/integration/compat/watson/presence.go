package watson

import (
	"context"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

type clientState struct {
	ID           string     `json:"id"`
	Type         string     `json:"clientType"`
	Status       string     `json:"connectionStatus"`
	Connected    *time.Time `json:"lastConnectTime,omitempty"`
	Disconnected *time.Time `json:"lastDisconnectTime,omitempty"`
	Cause        string     `json:"lastDisconnectCause,omitempty"` // client, server or network
	Reason       string     `json:"lastDisconnectReason,omitempty"`
	Activity     string     `json:"lastActivityEvent"`
	Active       time.Time  `json:"lastActivityTime"`
	Protocol     string     `json:"mqttConnectProtocol"`
}

func clientStateOf(x presence.State) clientState {
	out := clientState{ID: x.Client, Type: x.Kind.String(), Status: "disconnected", Cause: x.Cause, Reason: x.Reason, Protocol: x.Protocol,
		Activity: "mqttDisconnect", Active: utc(x.Until)}
	if x.Connected {
		out.Status, out.Activity, out.Active = "connected", "mqttConnect", utc(x.Since)
	}
	if !x.Since.IsZero() {
		at := utc(x.Since)
		out.Connected = &at
	}
	if !x.Until.IsZero() {
		at := utc(x.Until)
		out.Disconnected = &at
	}
	return out
}

func (s *server) listClientStates(ctx context.Context, c *compat.Call) (any, error) {
	p, err := pageOf(c, []string{"id"}, "connectionStatus", "connectedAfter", "deviceType", "deviceId")
	if err != nil {
		return nil, err
	}
	f := presence.Filter{Type: c.Query("deviceType"), Device: c.Query("deviceId")}
	switch status := c.Query("connectionStatus"); status {
	case "":
	case "connected", "disconnected":
		is := status == "connected"
		f.Connected = &is
	default:
		return nil, errs.E(errs.Invalid, "connectionStatus must be connected or disconnected")
	}
	if s := c.Query("connectedAfter"); s != "" {
		if f.After, err = parseTime(s); err != nil {
			return nil, err
		}
	}
	if p.Limit == 0 {
		p.Limit = 100
	}
	all, next, err := s.Presence.States(ctx, c.Actor, c.Org, f, p.After, p.Limit)
	if err != nil {
		return nil, err
	}
	return newList(p, all, next, clientStateOf, func() (int64, error) { return s.Presence.Count(ctx, c.Actor, c.Org, f) })
}

type logLine struct {
	Message string    `json:"message"`
	Time    time.Time `json:"timestamp"`
}

// connectionLog returns what happened to the connections of a device lately.
func (s *server) connectionLog(ctx context.Context, c *compat.Call) (any, error) {
	typ, id := c.Query("typeId"), c.Query("deviceId")
	if typ == "" || id == "" {
		return nil, errs.E(errs.Invalid, "typeId and deviceId are needed")
	}
	d, err := s.Registry.Devices.Device(ctx, c.Actor, c.Org, typ, id)
	if err != nil {
		return nil, err
	}
	x, err := s.Presence.State(ctx, c.Actor, c.Org, clientID(d))
	if err != nil && errs.CodeOf(err) != errs.NotFound { // that one was never connected is no mistake
		return nil, err
	}
	out := make([]logLine, len(x.Log))
	for i, l := range x.Log {
		out[i] = logLine{l.Message, l.At}
	}
	return out, nil
}

// usage is what an organisation used in some days, both ends included.
type usage struct {
	Start   string     `json:"start"`
	End     string     `json:"end"`
	Average int64      `json:"average"`
	Total   int64      `json:"total"`
	Days    []usageDay `json:"days"`
}

type usageDay struct {
	Date  string `json:"date"`
	Total int64  `json:"total"`
}

// usageOf returns a route that tells of each day what value says.
func (s *server) usageOf(value func(presence.Day) int64) func(context.Context, *compat.Call) (any, error) {
	return func(ctx context.Context, c *compat.Call) (any, error) {
		from, e1 := time.Parse(time.DateOnly, c.Query("start"))
		to, e2 := time.Parse(time.DateOnly, c.Query("end"))
		if e1 != nil || e2 != nil {
			return nil, errs.E(errs.Invalid, "start and end must be days, as in 2026-01-31")
		}
		days, err := s.Presence.Usage(ctx, c.Actor, c.Org, from, to)
		if err != nil {
			return nil, err
		}
		u := usage{Start: from.Format(time.DateOnly), End: to.Format(time.DateOnly), Days: []usageDay{}}
		for _, d := range days {
			n := value(d)
			u.Total += n
			u.Days = append(u.Days, usageDay{d.Date.Format(time.DateOnly), n})
		}
		u.Average = u.Total / int64(len(days))
		return u, nil
	}
}

func bytesOf(d presence.Day) int64   { return d.Bytes }
func devicesOf(d presence.Day) int64 { return d.Devices }

// noHistory is for usage of a store of past events, which there is not.
func noHistory(presence.Day) int64 { return 0 }

// parseTime reads a time in a query: as in JSON, as a day, or in milliseconds.
func parseTime(s string) (time.Time, error) {
	if ms, err := strconv.ParseInt(s, 10, 64); err == nil {
		return time.UnixMilli(ms), nil
	}
	if t, err := time.Parse(time.DateOnly, s); err == nil {
		return t, nil
	}
	return readMoment(s)
}
