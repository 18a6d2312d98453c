package deviceapi

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/ota/rollout"
)

// poll takes the running version from the query, or from the headers of Arduino's HTTPUpdate.
func (s server) poll(w http.ResponseWriter, r *http.Request, c caller) (rollout.Offer, error) {
	running := cmp.Or(r.URL.Query().Get("version"), r.Header.Get("X-ESP32-Version"), r.Header.Get("X-ESP8266-Version"))
	running = strings.ReplaceAll(strings.TrimSpace(running), " ", "+") // small clients do not escape 1.0+build
	o, err := s.Rollouts.Next(r.Context(), rollout.Poll{Device: c.device, Via: rollout.HTTPS, Name: r.PathValue("name"), Running: running})
	w.Header().Set("Retry-After", fmt.Sprint(interval(o).Seconds()))
	return o, err
}

func (s server) update(w http.ResponseWriter, r *http.Request, c caller) error {
	o, err := s.poll(w, r, c)
	if err != nil {
		return err
	}
	if o.Install.ID == 0 {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	x := o.Install.Artifact
	return reply(w, object{"name": x.Name, "version": x.Version, "size": x.Size, "sha256": x.SHA256, "url": "https://" + r.Host + rollout.FilePath(x)})
}

// updateFile is for clients that know one URL: it answers with the file, or with 304.
func (s server) updateFile(w http.ResponseWriter, r *http.Request, c caller) error {
	o, err := s.poll(w, r, c)
	if err != nil {
		return err
	}
	if o.Install.ID == 0 {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	return s.send(w, r, c, o.Install.Name, o.Install.Version)
}

func parseReport(body io.Reader) (rollout.Result, error) {
	var in struct{ Version, Status, Reason string }
	err := decode(body, &in)
	if err != nil {
		return rollout.Result{}, err
	}
	in.Status = strings.ToLower(in.Status)
	if in.Version == "" || in.Status != "success" && in.Status != "failure" {
		return rollout.Result{}, errs.E(errs.Invalid, `a report needs "version", and "status" as "success" or "failure"`)
	}
	return rollout.Result{Version: in.Version, Failed: in.Status == "failure", Reason: in.Reason}, nil
}

func (s server) report(w http.ResponseWriter, r *http.Request, c caller) error {
	x, err := parseReport(r.Body)
	x.Device, x.Name = c.device, r.PathValue("name")
	if err == nil {
		err = s.Rollouts.Report(r.Context(), x)
	}
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}
