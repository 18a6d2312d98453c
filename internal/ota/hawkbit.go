package ota

import (
	"fmt"
	"io"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/clip"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/rollout"
)

var errNoAction = errs.E(errs.NotFound, "this device has no such action")

func link(r *http.Request, c caller, below ...any) object {
	return object{"href": fmt.Sprintf("https://%s/hawkbit/%s/controller/v1/%s/", r.Host, c.org, c.device.ID) + fmt.Sprint(below...)}
}

// controller answers a device's poll.
func (s server) controller(w http.ResponseWriter, r *http.Request, c caller) error {
	o, err := s.Rollouts.Next(r.Context(), rollout.Poll{Device: c.device, Via: rollout.HawkBit})
	if err != nil {
		return err
	}
	links, sleep := object{}, interval(o)
	if o.New {
		sleep = time.Second // SWUpdate does not act on its first poll after a start
	}
	if o.Action != 0 {
		links["deploymentBase"] = link(r, c, "deploymentBase/", o.Action)
	}
	return reply(w, object{"config": object{"polling": object{"sleep": time.Time{}.Add(sleep).Format(time.TimeOnly)}}, "_links": links})
}

func (s server) deployment(w http.ResponseWriter, r *http.Request, c caller) error {
	o, err := s.Rollouts.Next(r.Context(), rollout.Poll{Device: c.device, Via: rollout.HawkBit, Peek: true})
	if err != nil {
		return err
	}
	if o.Action == 0 || fmt.Sprint(o.Action) != r.PathValue("action") {
		return errNoAction
	}
	filename := o.Name
	if ext := path.Ext(filename); ext != ".swu" && ext != ".raucb" && ext != ".bin" {
		filename += ".swu" // SWUpdate skips any other file
	}
	download := link(r, c, "softwaremodules/", o.Name, "/artifacts/", o.Version)
	file := object{"filename": filename, "size": o.Size, "hashes": object{"sha256": o.SHA256, "sha1": o.SHA1, "md5": o.MD5},
		"_links": object{"download": download, "download-http": download}}
	return reply(w, object{"id": fmt.Sprint(o.Action), "deployment": object{"download": "forced", "update": "forced",
		"chunks": []object{{"part": "os", "name": o.Name, "version": o.Version, "artifacts": []object{file}}}}})
}

// parseFeedback returns the result in a feedback, if it is a final one.
func parseFeedback(body io.Reader) (x rollout.Result, final bool, err error) {
	var in struct {
		Status struct {
			Execution string
			Result    struct{ Finished string }
			Details   []string
		}
	}
	if err := decode(body, &in); err != nil {
		return x, false, err
	}
	x = rollout.Result{Failed: strings.EqualFold(in.Status.Result.Finished, "failure"), Reason: clip.JoinLines(strings.Join(in.Status.Details, " "))}
	switch strings.ToLower(in.Status.Execution) {
	case "closed":
		return x, true, nil
	case "proceeding", "scheduled", "resumed", "download", "downloaded", "rejected", "canceled":
		return x, false, nil
	}
	return x, false, errs.E(errs.Invalid, "status.execution must be closed, proceeding, scheduled, resumed, download, downloaded, rejected or canceled")
}

func (s server) feedback(_ http.ResponseWriter, r *http.Request, c caller) error {
	x, final, err := parseFeedback(r.Body)
	if !final {
		return err
	}
	if x.Action, err = strconv.ParseInt(r.PathValue("action"), 10, 64); err != nil {
		return errNoAction
	}
	x.Device = c.device
	return s.Rollouts.Report(r.Context(), x)
}

// configData accepts the attributes that some clients send unasked. Rollouts choose
// devices by group and type, so they are not stored.
func (server) configData(_ http.ResponseWriter, r *http.Request, _ caller) error {
	return decode(r.Body, new(object))
}
