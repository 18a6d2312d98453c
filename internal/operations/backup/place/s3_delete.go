package place

import (
	"context"
	"io/fs"
	"path"
	"regexp"
	"slices"

	"github.com/minio/minio-go/v7"
)

// lockRefusal matches the code or message with which a service protects a locked object.
// Amazon's code is the same as for a missing permission.
var lockRefusal = regexp.MustCompile(`(?i)object ?lock|WORM protected|retention ?policy|ObjectUnderActiveHold`)

// isVersion tells a real version id from that of an object stored without versioning.
func isVersion(id string) bool { return id != "" && id != "null" }

// Delete removes each version: a bucket with versioning would keep a deleted key readable.
// A bucket without versioning needs no permission for versions.
func (b *bucket) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	key := path.Join(b.prefix, name)
	versions, err := b.versions(ctx, key)
	if err != nil {
		return b.deleteUnlisted(ctx, key, err)
	}
	if len(versions) > 0 && !b.versioned.Load() && !slices.ContainsFunc(versions, isVersion) {
		if err := b.remove(ctx, key, ""); err != nil {
			return err
		}
		// If versioning was turned on after the upload, that only hid the object.
		versions, err = b.versions(ctx, key)
		if err != nil {
			return b.explain(err, "s3:ListBucketVersions")
		}
	}
	for _, version := range versions {
		if err := b.remove(ctx, key, version); err != nil {
			return err
		}
	}
	return nil
}

// versions returns the ids of an object's versions and delete markers.
func (b *bucket) versions(ctx context.Context, key string) ([]string, error) {
	options := minio.ListObjectsOptions{Prefix: key, WithVersions: true}
	options.Set("x-goog-interop-list-objects-format", "enabled") // Google then answers as Amazon does
	var ids []string
	for o := range b.client.ListObjectsIter(ctx, b.name, options) {
		if o.Err != nil {
			return nil, o.Err
		}
		if o.Key == key {
			ids = append(ids, o.VersionID)
		}
	}
	return ids, ctx.Err()
}

// deleteUnlisted deletes an object whose versions could not be listed, if it has none.
func (b *bucket) deleteUnlisted(ctx context.Context, key string, cause error) error {
	switch minio.ToErrorResponse(cause).Code {
	case minio.NotImplemented: // a service without versions, such as R2
		return b.remove(ctx, key, "")
	case "ExcessHeaderValues": // Google refused its own header
		versioning, err := b.client.GetBucketVersioning(ctx, b.name)
		if err == nil && !versioning.Enabled() {
			return b.remove(ctx, key, "")
		}
	case minio.AccessDenied:
		if b.versioned.Load() {
			break
		}
		info, err := b.client.StatObject(ctx, b.name, key, minio.StatObjectOptions{})
		if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
			return nil
		}
		if err != nil {
			return b.explain(err, "s3:GetObject")
		}
		if info.VersionID == "" {
			return b.remove(ctx, key, "")
		}
	}
	return b.explain(cause, "s3:ListBucketVersions")
}

// remove deletes one version of an object, or with "" the object.
func (b *bucket) remove(ctx context.Context, key, version string) error {
	err := b.client.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{VersionID: version})
	refusal := minio.ToErrorResponse(err)
	switch {
	case refusal.Code == minio.NoSuchKey || refusal.Code == minio.NoSuchVersion:
		return nil
	case lockRefusal.MatchString(refusal.Code + " " + refusal.Message):
		return &fs.PathError{Op: "delete", Path: key, Err: ErrLocked}
	case version != "":
		return b.explain(err, "s3:DeleteObjectVersion")
	}
	return b.explain(err, "s3:DeleteObject")
}
