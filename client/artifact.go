package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
)

// PushArtifact stores content as a version. Of x it needs Name, Version, Size and
// SHA256, which the server checks. It makes one attempt, and is safe to repeat.
func (c *Client) PushArtifact(ctx context.Context, org string, x Artifact, content io.Reader) (out Artifact, err error) {
	at := fmt.Sprintf("%s/api/v1/orgs/%s/artifacts/%s/%s/content?sha256=%s",
		c.Server, url.PathEscape(org), url.PathEscape(x.Name), url.PathEscape(x.Version), url.QueryEscape(x.SHA256))
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, at, io.LimitReader(content, x.Size))
	if err != nil {
		return out, fmt.Errorf("make request: %w", err)
	}
	req.ContentLength = x.Size
	req.Header.Set("Content-Type", "application/octet-stream")
	res, err := c.authorised(req)
	if err != nil {
		return out, err
	}
	answer, _, err := read(res)
	if err == nil {
		err = decode(answer, &out)
	}
	return out, err
}
