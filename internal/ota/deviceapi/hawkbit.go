package deviceapi

import (
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/ota/rollout"
)

var errNoAction = errs.E(errs.NotFound, "this device has no such action")

// link returns a link to a resource of the device, under the name by which it has asked.
func link(r *http.Request, c caller, below ...any) object {
	base := fmt.Sprintf("https://%s/hawkbit/%s/controller/v1/%s/", r.Host, c.org, url.PathEscape(r.PathValue("device")))
	return object{"href": base + fmt.Sprint(below...)}
}

func actionID(r *http.Request) (int64, error) {
	id, err := strconv.ParseInt(r.PathValue("action"), 10, 64)
	if err != nil || id <= 0 {
		return 0, errNoAction
	}
	return id, nil
}

// peek returns what a poll would show, but starts no update.
func (s server) peek(r *http.Request, c caller) (rollout.Offer, error) {
	return s.Rollouts.Next(r.Context(), rollout.Poll{Device: c.device, Via: rollout.HawkBit, Peek: true})
}

// controller answers a device's poll. It shows at most one open action: if there were a cancellation
// too, SWUpdate and Zephyr would ignore everything else.
func (s server) controller(w http.ResponseWriter, r *http.Request, c caller) error {
	o, err := s.Rollouts.Next(r.Context(), rollout.Poll{Device: c.device, Via: rollout.HawkBit})
	if err != nil {
		return err
	}
	installed, err := s.Rollouts.Installed(r.Context(), c.device)
	if err != nil {
		return err
	}
	links, sleep := object{}, interval(o)
	if o.New {
		sleep = time.Second // SWUpdate does not act on its first poll after a start
	}
	switch {
	case o.Install.ID != 0:
		links["deploymentBase"] = link(r, c, "deploymentBase/", o.Install.ID)
	case o.Cancel != 0:
		links["cancelAction"] = link(r, c, "cancelAction/", o.Cancel)
	case o.Confirm.ID != 0:
		links["confirmationBase"] = link(r, c, "confirmationBase/", o.Confirm.ID)
	}
	if installed.ID != 0 {
		links["installedBase"] = link(r, c, "installedBase/", installed.ID)
	}
	return reply(w, object{"config": object{"polling": object{"sleep": time.Time{}.Add(sleep).Format(time.TimeOnly)}}, "_links": links})
}

func (s server) deployment(w http.ResponseWriter, r *http.Request, c caller) error {
	o, err := s.peek(r, c)
	if err != nil {
		return err
	}
	return replyAction(w, r, c, "deployment", o.Install)
}

func (s server) installed(w http.ResponseWriter, r *http.Request, c caller) error {
	a, err := s.Rollouts.Installed(r.Context(), c.device)
	if err != nil {
		return err
	}
	return replyAction(w, r, c, "deployment", a)
}

// replyAction responds with the action a, if it is the one that the request names.
func replyAction(w http.ResponseWriter, r *http.Request, c caller, key string, a rollout.Action) error {
	id, err := actionID(r)
	if err != nil || id != a.ID {
		return errNoAction
	}
	filename, part := a.Name, "os"
	switch path.Ext(filename) {
	case ".bin":
		part = "bApp" // Zephyr refuses any other
	case ".swu", ".raucb":
	default:
		filename += ".swu" // SWUpdate skips any other file
	}
	download := link(r, c, "softwaremodules/", a.Name, "/artifacts/", a.Version)
	file := object{
		"filename": filename, "size": a.Size,
		"hashes": object{"sha256": a.SHA256, "sha1": a.SHA1, "md5": a.MD5},
		"_links": object{"download": download, "download-http": download},
	}
	chunk := object{"part": part, "name": a.Name, "version": a.Version, "artifacts": []object{file}}
	return reply(w, object{"id": fmt.Sprint(a.ID), key: object{"download": "forced", "update": "forced", "chunks": []object{chunk}}})
}

func (s server) cancellation(w http.ResponseWriter, r *http.Request, c caller) error {
	o, err := s.peek(r, c)
	if err != nil {
		return err
	}
	id, err := actionID(r)
	if err != nil || id != o.Cancel {
		return errNoAction
	}
	return reply(w, object{"id": fmt.Sprint(id), "cancelAction": object{"stopId": fmt.Sprint(id)}})
}

// setInstalled records the version that a device says it runs, as ?version= does for HTTPS.
func (s server) setInstalled(_ http.ResponseWriter, r *http.Request, c caller) error {
	var in struct{ Name, Version string }
	err := decode(r.Body, &in)
	if err != nil {
		return err
	}
	if in.Name == "" || in.Version == "" {
		return errs.E(errs.Invalid, `the body needs "name", that of the artifact, and "version"`)
	}
	return s.Rollouts.Runs(r.Context(), c.device, in.Name, in.Version)
}

// configData accepts the attributes that some clients send unasked. Rollouts choose
// devices by group and type, so they are not stored.
func (server) configData(_ http.ResponseWriter, r *http.Request, _ caller) error {
	return decode(r.Body, new(object))
}
