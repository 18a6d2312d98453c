package deviceapi

import (
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/ota/rollout"
)

// A feedback is what a hawkBit device says about an action.
type feedback struct {
	execution string
	failed    bool
	details   string
	problem   string // see firstError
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
		details:   safetext.JoinLines(strings.Join(in.Status.Details, " ")),
		problem:   firstError(in.Status.Details),
	}
	switch f.execution {
	case "closed", "proceeding", "scheduled", "resumed", "download", "downloaded", "rejected", "canceled":
		return f, nil
	}
	return feedback{}, errs.E(errs.Invalid, "status.execution must be closed, proceeding, scheduled, resumed, download, downloaded, rejected or canceled")
}

// firstError returns the first error of an update in SWUpdate's log, which may begin with
// lines from before the update.
func firstError(log []string) string {
	start := slices.IndexFunc(log, func(line string) bool { return strings.Contains(line, "Software Update started") })
	for _, line := range log[start+1:] {
		if strings.HasPrefix(line, "ERROR") {
			return safetext.JoinLines(line)
		}
	}
	return ""
}

func (s server) deploymentFeedback(_ http.ResponseWriter, r *http.Request, c caller) error {
	f, err := parseFeedback(r.Body)
	final := f.execution == "closed"
	if err != nil || !final && f.problem == "" {
		return err
	}
	id, err := actionID(r)
	if err != nil {
		return err
	}
	if !final {
		return s.Rollouts.Logged(r.Context(), c.device, id, f.problem)
	}
	return s.Rollouts.Report(r.Context(), rollout.Result{Device: c.device, Action: id, Failed: f.failed, Reason: f.details})
}

// cancellationFeedback also accepts "canceled" as an answer. hawkBit's manual has long listed
// it as valid, although hawkBit itself requires "closed".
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
