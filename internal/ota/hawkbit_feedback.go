package ota

import (
	"io"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/clip"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/rollout"
)

// A feedback is what a hawkBit device says about an action.
type feedback struct {
	execution string
	failed    bool
	details   string
}

func parseFeedback(body io.Reader) (feedback, error) {
	var in struct {
		Status struct {
			Execution string
			Result    struct{ Finished string }
			Details   []string
		}
	}
	err := decode(body, &in)
	if err != nil {
		return feedback{}, err
	}
	f := feedback{
		execution: strings.ToLower(in.Status.Execution),
		failed:    strings.EqualFold(in.Status.Result.Finished, "failure"),
		details:   clip.JoinLines(strings.Join(in.Status.Details, " ")),
	}
	switch f.execution {
	case "closed", "proceeding", "scheduled", "resumed", "download", "downloaded", "rejected", "canceled":
		return f, nil
	}
	return feedback{}, errs.E(errs.Invalid, "status.execution must be closed, proceeding, scheduled, resumed, download, downloaded, rejected or canceled")
}

func (s server) deploymentFeedback(_ http.ResponseWriter, r *http.Request, c caller) error {
	f, err := parseFeedback(r.Body)
	if err != nil || f.execution != "closed" {
		return err
	}
	id, err := actionID(r)
	if err != nil {
		return err
	}
	return s.Rollouts.Report(r.Context(), rollout.Result{Device: c.device, Action: id, Failed: f.failed, Reason: f.details})
}

// cancellationFeedback takes "canceled" as an answer too. hawkBit's manual has long said
// that it is one, although hawkBit wants "closed".
func (s server) cancellationFeedback(_ http.ResponseWriter, r *http.Request, c caller) error {
	f, err := parseFeedback(r.Body)
	if err != nil {
		return err
	}
	id, err := actionID(r)
	if err != nil {
		return err
	}
	switch f.execution {
	case "closed", "canceled", "rejected":
		return s.Rollouts.Cancelled(r.Context(), c.device, id)
	}
	return nil
}
