package transfer

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// setLimits makes the limits of a part what they were. That also clears those that a new organisation starts with.
func (im *importer) setLimits(ctx context.Context, name string) error {
	p, wanted := partNamed(name), object{}
	err := im.each(name, func(limit object) error {
		wanted[limit.text("name")] = limit["set"]
		return nil
	})
	if err != nil {
		return err
	}
	changes := object{}
	err = eachItem(ctx, im.api, im.orgPath()+p.path, func(limit object) error {
		name := limit.text("name")
		if value := wanted[name]; value != nil && string(value) != string(limit["set"]) {
			changes[name] = value
		}
		return nil
	})
	if err == nil && len(changes) > 0 {
		err = im.call(ctx, http.MethodPatch, p.path, changes, nil)
	}
	if err != nil {
		return im.refused(name, "", err)
	}
	return nil
}

// setChannels gives each type its labels and units, which are set all at once.
func (im *importer) setChannels(ctx context.Context) error {
	byType := map[string][]object{}
	err := im.each("type-channels", func(line object) error {
		typ := line.name("{id}")
		delete(line, parentField)
		byType[typ] = append(byType[typ], line)
		return nil
	})
	if err != nil {
		return err
	}
	s := step{part: "type-channels", name: "{id}", apply: im.send(http.MethodPut, "/types/{id}/channels", fields("channels"))}
	for _, typ := range slices.Sorted(maps.Keys(byType)) {
		if err := im.apply(ctx, s, object{}.with("id", typ).with("channels", byType[typ])); err != nil {
			return err
		}
	}
	return nil
}

// brandChange takes the logo out of its data: URL.
func brandChange(brand object) object {
	change := brand.only("colour")
	if _, logo, ok := strings.Cut(brand.text("logo"), ";base64,"); ok {
		return change.with("logo", logo)
	}
	return change
}

// createType changes a type that exists already, as one does in every new home.
func (im *importer) createType(ctx context.Context, typ object) error {
	err := im.call(ctx, http.MethodPost, "/types", as[client.NewDeviceType](typ), nil)
	if statusOf(err) != http.StatusConflict {
		return err
	}
	if im.call(ctx, http.MethodGet, typ.path("/types/{id}"), nil, nil) != nil {
		return err // the conflict is another
	}
	if !typ.has("mapping") {
		return nil
	}
	return im.call(ctx, http.MethodPut, typ.path("/types/{id}/mapping"), typ.child("mapping"), nil)
}

func (im *importer) createDevice(ctx context.Context, device object) error {
	request := as[client.NewDevice](device)
	if im.options.Anonymise {
		request = anonymousDevice(device)
	}
	var made object
	if err := im.call(ctx, http.MethodPost, "/devices", request, &made); err != nil {
		return err
	}
	holder := records.KindOf(made.text("class")).String() + device.name(":{type}:{id}")
	return im.handOverNew(holder, Credential{"device", device.name("{type}:{id}"), made.text("client_id"), made.text("token")})
}

func (im *importer) createUser(ctx context.Context, user object) error {
	request := as[client.NewUser](user)
	if !user.has("clients") {
		request = request.with("clients", []string{}) // or its name would become one
	}
	var made object
	if err := im.call(ctx, http.MethodPost, "/users", request, &made); err != nil {
		return err
	}
	return im.handOverNew(user.name("user:{name}"), Credential{"MQTT user", user.text("name"), made.text("username"), made.text("password")})
}

// setExpiry lets a secret end when the old one would have, or has.
func (im *importer) setExpiry(ctx context.Context, credential object) error {
	if credential.text("kind") == "application" {
		credential = credential.with("holder", im.keyID(credential.text("holder")))
	}
	request := credential.only("made", "expires").with("holder", credential.name("{kind}:{holder}"))
	return unlessAbsent(im.call(ctx, http.MethodPost, "/import/expiries", request, nil))
}

// hasWholeURL reports whether an export has a webhook's address. Only earlier releases showed one, and never that of a chat service.
func hasWholeURL(webhook object) bool {
	return !webhook.is("url_hidden") && (!webhook.has("format") || webhook.text("format") == "standard")
}

// createWebhook leaves it disabled, because the old server may still be sending the same alerts.
func (im *importer) createWebhook(ctx context.Context, webhook object) error {
	var made object
	request := webhook.only("events", "format", "name", "severity", "skip_cleared", "url").with("disabled", true)
	if err := im.call(ctx, http.MethodPost, "/webhooks", request, &made); err != nil {
		return err
	}
	return im.handOver(Credential{"webhook", webhook.text("name"), "", made.text("secret")})
}

func newIssuer(issuer object) object {
	request := as[client.NewIssuer](issuer).with("disabled", true)
	if issuer.has("jwks_url") || issuer.is("discover") { // its keys are those that were last fetched
		delete(request, "jwks")
	}
	return request
}

func newAlarmRule(rule object) object {
	request := as[client.AlarmRule](rule)
	delete(request, "condition") // the server derives these two
	delete(request, "warning")
	return request
}

// createLocks leaves out the locks that have ended, and those of people and API keys: createAPIKey disables those keys.
func (im *importer) createLocks(ctx context.Context) error {
	s := step{part: "locks", name: "{kind} {target} {expires}", creates: true, apply: im.createLock}
	s.when = func(lock object) bool {
		kind, _, _ := strings.Cut(lock.text("target"), ":")
		return !lock.expired(time.Now()) && (lock.text("kind") != records.LockPrincipal || kind != "application" && kind != "person")
	}
	return im.run(ctx, s)
}

// createLock also locks the client id that a client has in an organisation with another id.
func (im *importer) createLock(ctx context.Context, lock object) error {
	request := as[client.NewLock](lock)
	renamed := strings.Replace(lock.text("target"), ":"+im.archive.Manifest.Org+":", ":"+im.report.Org+":", 1)
	if lock.text("kind") == records.LockClient && renamed != lock.text("target") {
		if err := im.call(ctx, http.MethodPost, "/locks", request.with("target", renamed), nil); err != nil {
			return err
		}
	}
	return im.call(ctx, http.MethodPost, "/locks", request, nil)
}

// newest returns, for each parent in a part, its line with the highest number that has not been rolled back.
func (im *importer) newest(part, parent string) (map[string]object, error) {
	numberOf := func(line object) int {
		n, _ := strconv.Atoi(line.text("number")) // 0 for no line
		return n
	}
	found := map[string]object{}
	err := im.each(part, func(line object) error {
		name := line.name(parent)
		if line.text("outcome") != "rolled-back" && numberOf(line) > numberOf(found[name]) {
			found[name] = line
		}
		return nil
	})
	return found, err
}

// fleetOrigin keeps a fleet stopped. It also halts one whose revision had not reached all its devices,
// because the new server does not know which of them have failed.
func fleetOrigin(fleet object) object {
	state, devices := fleet.text("state"), fleet.child("devices")
	switch {
	case state == "paused" || state == "halted":
		return fleet.only("state").with("reason", safetext.Chars(fleet.text("reason"), 1000))
	case state == "done" && !devices.has("failed") && !devices.has("skipped"):
		return object{}.with("state", "running")
	}
	return object{}.with("state", "halted").with("reason", "it was imported before all devices had this revision; resume it if that is still wanted")
}

// createEdgeFleet gives a fleet its newest revision, and the one that going back leads to.
func (im *importer) createEdgeFleet(ctx context.Context, fleet object) error {
	revisions := map[string]object{}
	err := im.each("edge-fleet-revisions", func(line object) error {
		if line.name("{name}") == fleet.text("name") {
			revisions[line.text("number")] = line
		}
		return nil
	})
	if err != nil {
		return err
	}
	newest := revisions[fleet.text("revision")]
	origin := fleetOrigin(fleet).with("previous_text", revisions[newest.text("previous")].text("text"))
	request := as[client.EdgeFleetChange](fleet.child("settings")).with("origin", origin)
	maps.Copy(request, newest.only("text", "comment"))
	return im.call(ctx, http.MethodPut, fleet.path("/edge-fleets/{name}"), request, nil)
}

// configureEdgeDevices gives the devices that follow no fleet their last good configuration.
func (im *importer) configureEdgeDevices(ctx context.Context) error {
	versions, err := im.newest("edge-versions", "{device}")
	if err != nil {
		return err
	}
	manual := map[string]bool{} // taken out of their fleet, even if they still run its version
	err = im.each("edge-variables", func(line object) error {
		manual[line.text("device")] = line.is("manual")
		return nil
	})
	if err != nil {
		return err
	}
	s := step{label: "edge configurations", name: "{device}", apply: im.send(http.MethodPost, "/edge/{device}/versions", fields("text", "comment"))}
	for _, device := range slices.Sorted(maps.Keys(versions)) {
		if versions[device].has("fleet") && !manual[device] {
			continue
		}
		if err := im.apply(ctx, s, versions[device]); err != nil {
			return err
		}
	}
	return nil
}

// pushArtifacts pushes in the original order, because the name "latest" stands for the last push.
func (im *importer) pushArtifacts(ctx context.Context) error {
	var all []object
	err := im.each("artifacts", func(artifact object) error {
		if artifact.text("state") == available {
			all = append(all, artifact)
		}
		return nil
	})
	if err != nil {
		return err
	}
	slices.SortStableFunc(all, func(a, b object) int { return a.time("pushed").Compare(b.time("pushed")) })
	s := step{part: "artifacts", name: "{name}@{version}", apply: im.pushArtifact}
	for _, artifact := range all {
		if err := im.apply(ctx, s, artifact); err != nil {
			return err
		}
	}
	return nil
}

func (im *importer) pushArtifact(ctx context.Context, artifact object) error {
	content, err := im.archive.files.Open(artifactFile(artifact))
	if err != nil {
		return err
	}
	defer content.Close()
	info, err := content.Stat()
	if err != nil {
		return err
	}
	file := client.Artifact{Name: artifact.text("name"), Version: artifact.text("version"), SHA256: artifact.text("sha256"), Size: info.Size()}
	_, err = im.api.PushArtifact(ctx, im.report.Org, file, content)
	return err
}
