package transfer

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// keyID returns the id of an API key after the import. It only changes with the organisation's.
func (im *importer) keyID(old string) string {
	return "a-" + im.report.Org + "-" + strings.TrimPrefix(old, "a-"+im.archive.Manifest.Org+"-")
}

// createAPIKeys leaves out the keys of bridges, whose tokens nobody ever had.
func (im *importer) createAPIKeys(ctx context.Context) error {
	owners, err := im.archive.owners(time.Now())
	if err != nil {
		return err
	}
	ofBridge := map[string]bool{}
	err = im.each("bridges", func(bridge object) error {
		ofBridge[bridge.text("key")] = true
		return nil
	})
	if err != nil {
		return err
	}
	return im.run(ctx, step{part: "api-keys", label: "API keys", name: "{name}",
		when:  func(key object) bool { return !ofBridge[key.text("key")] },
		apply: func(ctx context.Context, key object) error { return im.createAPIKey(ctx, owners, key) },
	})
}

func (im *importer) createAPIKey(ctx context.Context, owners *owners, key object) error {
	id := im.keyID(key.text("key"))
	im.keys[id] = true
	request, note := owners.request(key)
	var made object
	err := im.call(ctx, http.MethodPost, "/import/api-keys", request.with("key", id), &made)
	if im.resumed && statusOf(err) == http.StatusConflict {
		err = im.call(ctx, http.MethodGet, "/apps/"+url.PathEscape(id), nil, nil)
	}
	if err != nil {
		return err
	}
	if note != "" {
		im.note("Check API key %s (%s): it %s.", id, key.text("name"), note)
	}
	return im.handOverNew("application:"+id, Credential{"API key", key.text("name"), id, made.text("token")})
}

// disableOtherKeys is for an import that an earlier release began: it made keys with other ids, and too many rights.
func (im *importer) disableOtherKeys(ctx context.Context) error {
	if !im.resumed {
		return nil
	}
	return eachItem(ctx, im.api, im.orgPath()+"/apps", func(key object) error {
		if im.keys[key.text("key")] {
			return nil
		}
		im.note("Check API key %s (%s): it is disabled, because it is not in the export.", key.text("key"), key.text("name"))
		return im.call(ctx, http.MethodPatch, key.path("/apps/{key}"), object{}.with("disabled", true), nil)
	})
}
