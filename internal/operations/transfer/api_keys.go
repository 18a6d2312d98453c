package transfer

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/storage/resource"
)

// createAPIKeys leaves out the keys of bridges, whose tokens nobody ever had.
func (im *importer) createAPIKeys(ctx context.Context) error {
	owners, err := im.archive.owners(time.Now())
	if err != nil {
		return err
	}
	ofBridge := map[string]bool{}
	err = im.Each("bridges", func(bridge object) error {
		ofBridge[bridge.Text("key")] = true
		return nil
	})
	if err != nil {
		return err
	}
	return im.Run(ctx, resource.Step{Part: "api-keys", Label: "API keys", Name: "{name}",
		When: func(key object) bool { return !ofBridge[key.Text("key")] },
		Apply: func(ctx context.Context, _ resource.Importer, key object) error {
			return im.createAPIKey(ctx, owners, key)
		},
	})
}

func (im *importer) createAPIKey(ctx context.Context, owners *owners, key object) error {
	id := im.Target().KeyID(key.Text("key"))
	im.keys[id] = true
	request, note := owners.request(key)
	var made object
	err := im.Call(ctx, http.MethodPost, "/import/api-keys", request.With("key", id), &made)
	if im.resumed && resource.StatusOf(err) == http.StatusConflict {
		err = im.Call(ctx, http.MethodGet, "/apps/"+url.PathEscape(id), nil, nil)
	}
	if err != nil {
		return err
	}
	if note != "" {
		im.note("Check API key %s (%s): it %s.", id, key.Text("name"), note)
	}
	credential := resource.Credential{Kind: "API key", Name: key.Text("name"), Login: id, Secret: made.Text("token")}
	return im.HandOver("application:"+id, credential)
}

// disableOtherKeys is for an import that an earlier release began: it made keys with other ids, and too many rights.
func (im *importer) disableOtherKeys(ctx context.Context) error {
	if !im.resumed {
		return nil
	}
	return im.List(ctx, "/apps", func(key object) error {
		if im.keys[key.Text("key")] {
			return nil
		}
		im.note("Check API key %s (%s): it is disabled, because it is not in the export.", key.Text("key"), key.Text("name"))
		return im.Call(ctx, http.MethodPatch, key.Path("/apps/{key}"), object{}.With("disabled", true), nil)
	})
}
