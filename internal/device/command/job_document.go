package command

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// This file has the documents of AWS IoT's Jobs service. Its times are seconds since 1970.

// The statuses of a job's execution.
const (
	jobQueued     = "QUEUED"
	jobInProgress = "IN_PROGRESS"
)

// jobStatuses maps the status of a command to the status of its execution.
var jobStatuses = map[Status]string{
	Queued: jobQueued, Delivered: jobInProgress, Succeeded: "SUCCEEDED", Failed: "FAILED", Expired: "TIMED_OUT", Cancelled: "CANCELED",
}

// reportedStatuses maps each status that a device may report to the status of its command.
var reportedStatuses = map[string]Status{jobInProgress: Delivered, "SUCCEEDED": Succeeded, "FAILED": Failed, "REJECTED": Failed}

// Limits of a request.
const (
	maxClientToken = 256
	maxStepMinutes = 7 * 24 * 60
)

// A jobRequest is the payload of any request. AWS's SDK for C sends its numbers in quotes, which a json.Number accepts.
type jobRequest struct {
	jobReport
	ClientToken     string      `json:"clientToken"`
	ExpectedVersion json.Number `json:"expectedVersion"`
	ExecutionNumber json.Number `json:"executionNumber"`
	StepTimeout     json.Number `json:"stepTimeoutInMinutes"`
	IncludeDocument *bool       `json:"includeJobDocument"`
	IncludeState    bool        `json:"includeJobExecutionState"`

	stepMinutes int64 // 0 keeps the timer, and -1 stops it
}

// A jobReport is a device's report on a job. It is stored as the command's reply.
type jobReport struct {
	Status  string                     `json:"status"`
	Details map[string]json.RawMessage `json:"statusDetails,omitempty"`
}

// parseJobRequest reads a request. With an error, it still returns the token if it has found one.
func parseJobRequest(payload []byte) (r jobRequest, err error) {
	text := bytes.Trim(cleanReply(payload), " \t\r\n\x00")
	if len(text) == 0 {
		return r, nil
	}
	if !json.Valid(text) || !utf8.Valid(text) {
		return r, &jobError{code: "InvalidJson", message: "the request is not JSON in UTF-8"}
	}
	err = json.Unmarshal(text, &r)
	r.ClientToken = textOf(fieldsOf(text)["clientToken"])
	switch wrong, isWrong := errors.AsType[*json.UnmarshalTypeError](err); {
	case len(r.ClientToken) > maxClientToken:
		return jobRequest{}, invalidJobRequest("clientToken may have %d bytes", maxClientToken)
	case len(text) > MaxPayload:
		return r, invalidJobRequest("a request may have %d bytes; shorten its statusDetails", MaxPayload)
	case isWrong && wrong.Field != "":
		return r, invalidJobRequest("%s has the wrong type", strings.TrimPrefix(wrong.Field, "jobReport."))
	case err != nil:
		return r, invalidJobRequest("the request must be an object, with numbers for its version and timeout")
	case r.StepTimeout == "":
		return r, nil
	}
	r.stepMinutes, err = r.StepTimeout.Int64()
	if err != nil || r.stepMinutes < -1 || r.stepMinutes > maxStepMinutes {
		return r, invalidJobRequest("stepTimeoutInMinutes must be from 1 to %d, or -1", maxStepMinutes)
	}
	return r, nil
}

// A jobError is answered on /rejected.
type jobError struct {
	code, message string
	state         *jobState
}

func (e *jobError) Error() string { return e.message }

func invalidJobRequest(format string, a ...any) error {
	return &jobError{code: "InvalidRequest", message: fmt.Sprintf(format, a...)}
}

type jobState struct {
	jobReport
	Version int64 `json:"versionNumber"`
}

type jobSummary struct {
	ID        string `json:"jobId"`
	QueuedAt  int64  `json:"queuedAt"`
	StartedAt int64  `json:"startedAt,omitempty"`
	UpdatedAt int64  `json:"lastUpdatedAt"`
	Version   int64  `json:"versionNumber"`
	Execution int64  `json:"executionNumber"` // always 1: a job is not retried
}

type jobExecution struct {
	jobSummary
	jobReport
	Thing     string          `json:"thingName"`
	TimeoutIn int64           `json:"approximateSecondsBeforeTimedOut,omitempty"`
	Document  json.RawMessage `json:"jobDocument,omitempty"`
}

func (x *jobExecution) state() *jobState { return &jobState{x.jobReport, x.Version} }

// A jobAnswer is any message to a device. Each has some of the fields.
type jobAnswer struct {
	ClientToken string                  `json:"clientToken,omitempty"`
	Timestamp   int64                   `json:"timestamp"`
	Code        string                  `json:"code,omitempty"`
	Message     string                  `json:"message,omitempty"`
	Execution   *jobExecution           `json:"execution,omitempty"`
	State       *jobState               `json:"executionState,omitempty"`
	Document    json.RawMessage         `json:"jobDocument,omitempty"`
	InProgress  []jobSummary            `json:"inProgressJobs,omitzero"`
	Queued      []jobSummary            `json:"queuedJobs,omitzero"`
	Jobs        map[string][]jobSummary `json:"jobs,omitzero"`
}

func (r row) summary() jobSummary {
	s := jobSummary{ID: r.ID, QueuedAt: r.Created.Unix(), UpdatedAt: r.Updated.Unix(), Version: r.jobVersion, Execution: 1}
	if !r.Delivered.IsZero() {
		s.StartedAt = r.Delivered.Unix()
	}
	return s
}

// summariesByStatus groups jobs by the status of their execution.
func summariesByStatus(rows []row) map[string][]jobSummary {
	all := map[string][]jobSummary{}
	for _, r := range rows {
		status := jobStatuses[r.Status]
		all[status] = append(all[status], r.summary())
	}
	return all
}

// execution returns a job with its document.
func (r row) execution(sealer *keyring.Sealer, now time.Time) (*jobExecution, error) {
	c, err := r.open(sealer)
	if err != nil {
		return nil, err
	}
	x := &jobExecution{jobSummary: r.summary(), Thing: r.Device.ID, Document: c.Payload}
	if len(c.Reply) > 0 {
		if err := json.Unmarshal(c.Reply, &x.jobReport); err != nil {
			return nil, errs.While("read a job's status", err)
		}
	}
	if !r.Replied {
		x.Status = jobStatuses[r.Status]
	}
	if r.Status == Delivered && !r.replyDue.IsZero() {
		x.TimeoutIn = int64(r.replyDue.Sub(now).Seconds())
	}
	return x, nil
}

// plainJSON leaves the & in a document's URL as it is, because small parsers do not read \u escapes.
func plainJSON(v any) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(v)
	return bytes.TrimSpace(text.Bytes()), err
}
