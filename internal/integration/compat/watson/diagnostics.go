package watson

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

type logEntry struct {
	ID       string    `json:"id"`
	Message  string    `json:"message"`
	Severity int       `json:"severity"`
	Data     string    `json:"data"` // as it was sent
	Time     time.Time `json:"timestamp"`
	deviceName
}

func logEntryOf(d mgmt.Name, e mgmt.LogEntry) logEntry {
	return logEntry{ID: e.ID, Message: e.Message, Severity: e.Severity, Data: e.DataText(), Time: utc(e.Logged),
		deviceName: deviceName{d.Type, d.ID}}
}

func (s *server) listLog(ctx context.Context, c *compat.Call) (any, error) {
	all, err := s.Manage.Log(ctx, c.Actor, nameOf(c))
	if err != nil {
		return nil, err
	}
	out := make([]logEntry, len(all))
	for i, e := range all {
		out[i] = logEntryOf(nameOf(c), e)
	}
	return out, nil
}

func (s *server) addLog(ctx context.Context, c *compat.Call) (any, error) {
	var in struct {
		Message  string `json:"message"`
		Severity int    `json:"severity"`
		Data     string `json:"data"`
		Time     moment `json:"timestamp"`
	}
	if err := c.Read(&in); err != nil {
		return nil, err
	}
	e := mgmt.LogEntry{Message: in.Message, Severity: in.Severity, Logged: in.Time.Time}
	e.SetData(in.Data)
	e, err := s.Manage.AddLog(ctx, c.Actor, nameOf(c), e)
	if err != nil {
		return nil, err
	}
	return logEntryOf(nameOf(c), e), nil
}

func (s *server) clearLog(ctx context.Context, c *compat.Call) (any, error) {
	return nil, s.Manage.ClearLog(ctx, c.Actor, nameOf(c))
}

func (s *server) getLogEntry(ctx context.Context, c *compat.Call) (any, error) {
	e, err := s.Manage.LogEntry(ctx, c.Actor, nameOf(c), c.Path("id"))
	if err != nil {
		return nil, err
	}
	return logEntryOf(nameOf(c), e), nil
}

func (s *server) deleteLogEntry(ctx context.Context, c *compat.Call) (any, error) {
	return nil, s.Manage.DeleteLogEntry(ctx, c.Actor, nameOf(c), c.Path("id"))
}

type errorCode struct {
	Code int64  `json:"errorCode"`
	Time moment `json:"timestamp"`
}

func (s *server) listErrorCodes(ctx context.Context, c *compat.Call) (any, error) {
	all, err := s.Manage.ErrorCodes(ctx, c.Actor, nameOf(c))
	if err != nil {
		return nil, err
	}
	out := make([]errorCode, len(all))
	for i, e := range all {
		out[i] = errorCode{e.Code, moment{utc(e.Logged)}}
	}
	return out, nil
}

func (s *server) addErrorCode(ctx context.Context, c *compat.Call, in errorCode) (any, error) {
	e, err := s.Manage.AddErrorCode(ctx, c.Actor, nameOf(c), mgmt.ErrorCode{Code: in.Code, Logged: in.Time.Time})
	if err != nil {
		return nil, err
	}
	return errorCode{e.Code, moment{utc(e.Logged)}}, nil
}

func (s *server) clearErrorCodes(ctx context.Context, c *compat.Call) (any, error) {
	return nil, s.Manage.ClearErrorCodes(ctx, c.Actor, nameOf(c))
}
