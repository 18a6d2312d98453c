package cli

import (
	"errors"
	"io"
	"net/http"
	"sync"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func artifactUpload(e *env) *cobra.Command {
	return group("upload", "Pushes that were interrupted, and can be resumed", artifactUploadList(e),
		alias("delete", deletion(e, "upload", "cancel ID", "Discard an unfinished upload, and free its space", "artifact-uploads")))
}

func artifactUploadList(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the unfinished uploads", Args: args(0, 0),
		RunE: e.withOrg(func(c orgCall, _ []string) error {
			head := []string{"ID", "ARTIFACT", "RECEIVED", "SIZE", "EXPIRES"}
			return showAll(c.Context(), e, c.remote, c.path+"/artifact-uploads", head, func(u client.ArtifactUpload) []string {
				return []string{u.ID, u.Name + "@" + u.Version, bytesOf(float64(u.Offset)), bytesOf(float64(u.Size)), day(u.Expires)}
			})
		}),
	}
}

// upload sends what the server lacks of a file, and shows the progress.
func (e *env) upload(c orgCall, file client.UploadFile, content io.ReaderAt) (x client.Artifact, err error) {
	var mu sync.Mutex // guards started, ended and the bar: the HTTP transport reports the progress
	var started, ended bool
	bar := e.errw.Progress("Pushing")
	progress := func(offset int64) {
		mu.Lock()
		defer mu.Unlock()
		if ended {
			return
		}
		if !started && offset > 0 && offset < file.Size-1 { // of a stored version, the server asks for the last byte
			e.note("Resuming after %s of %s.", bytesOf(float64(offset)), bytesOf(float64(file.Size)))
		}
		started = true
		bar.Set(float64(offset) / float64(file.Size))
	}
	c.remote.http.Timeout = 0
	err = c.remote.do(func(api *client.Client) error {
		x, err = api.UploadArtifact(c.Context(), c.org, file, content, progress)
		return err
	})
	mu.Lock()
	defer mu.Unlock()
	ended = true
	bar.Clear()

	refused, isRefusal := errors.AsType[*remoteError](err)
	switch {
	case isRefusal && refused.status == http.StatusNotFound && !started: // an older server cannot resume
		err = c.remote.do(func(api *client.Client) error {
			x = client.Artifact{Name: file.Name, Version: file.Version, Size: file.Size, SHA256: file.SHA256}
			x, err = api.PushArtifact(c.Context(), c.org, x, io.NewSectionReader(content, 0, file.Size))
			return err
		})
	case err != nil && started && (!isRefusal || refused.status >= http.StatusInternalServerError):
		e.note("The server keeps what it has received. Run the same command again to continue; a file that has changed starts from its beginning.")
	}
	return x, err
}
