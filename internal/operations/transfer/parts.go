package transfer

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

func partNamed(name string) resource.Part {
	return catalog.Parts[slices.IndexFunc(catalog.Parts, func(p resource.Part) bool { return p.Name == name })]
}

// eachItem calls fn with each item of a list, on all its pages, or with the answer if that is no list.
func eachItem(ctx context.Context, api *client.Client, path string, fn func(object) error) error {
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	for next := path; ; {
		var page object
		if err := api.Do(ctx, http.MethodGet, next, nil, &page); err != nil {
			return err
		}
		if page["items"] == nil {
			return fn(page)
		}
		items, err := page.List("items")
		if err != nil {
			return err
		}
		for _, item := range items {
			if err := fn(item); err != nil {
				return err
			}
		}
		if !page.Has("next") {
			return nil
		}
		next = path + separator + "after=" + url.QueryEscape(page.Text("next"))
	}
}
