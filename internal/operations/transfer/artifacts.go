package transfer

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// pushArtifacts pushes in the original order, because the name "latest" stands for the last push.
func (im *importer) pushArtifacts(ctx context.Context) error {
	var all []object
	err := im.Each("artifacts", func(artifact object) error {
		if artifact.Text("state") == available {
			all = append(all, artifact)
		}
		return nil
	})
	if err != nil {
		return err
	}
	slices.SortStableFunc(all, func(a, b object) int { return a.Time("pushed").Compare(b.Time("pushed")) })
	s := resource.Step{Part: "artifacts", Name: "{name}@{version}", Apply: im.pushArtifact}
	for _, artifact := range all {
		if err := im.Apply(ctx, s, artifact); err != nil {
			return err
		}
	}
	return nil
}

func (im *importer) pushArtifact(ctx context.Context, _ resource.Importer, artifact object) error {
	content, err := im.archive.files.Open(artifactFile(artifact))
	if err != nil {
		return err
	}
	defer content.Close()
	info, err := content.Stat()
	if err != nil {
		return err
	}
	file := client.Artifact{Name: artifact.Text("name"), Version: artifact.Text("version"), SHA256: artifact.Text("sha256"), Size: info.Size()}
	_, err = im.api.PushArtifact(ctx, im.report.Org, file, content)
	return err
}
