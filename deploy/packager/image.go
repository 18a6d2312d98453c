package main

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const (
	imageUser = 65532 // the chart names it too
	volume    = "/var/lib/keepmq"
)

// image writes one OCI archive for all architectures.
func (r *release) image(all []program) error {
	var index v1.ImageIndex = empty.Index
	for _, p := range all {
		platform := &v1.Platform{OS: "linux", Architecture: p.arch}
		if p.arch == "arm" {
			platform.Variant = "v7"
		}
		image, err := r.imageOf(p, platform)
		if err != nil {
			return err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: platform}})
	}
	dir, err := os.MkdirTemp("", "keepmq-image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	named := v1.Descriptor{Annotations: map[string]string{"org.opencontainers.image.ref.name": r.version, "io.containerd.image.name": "keepmq:" + r.version}}
	if _, err := layout.Write(dir, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: index, Descriptor: named})); err != nil {
		return err
	}
	files, err := entries(dir)
	if err != nil {
		return err
	}
	return r.write("keepmq-"+r.version+".oci.tar", func(w io.Writer) error { return r.tar(w, files) })
}

// imageOf returns an image with the program, the public root certificates and nothing else.
func (r *release) imageOf(p program, platform *v1.Platform) (v1.Image, error) {
	var roots []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil { // a PEM file cannot express one
			roots = append(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	var files []entry
	for _, dir := range []string{"etc/", "etc/ssl/", "etc/ssl/certs/", "usr/", "usr/bin/", "var/", "var/lib/"} {
		files = append(files, entry{name: dir, mode: 0o755})
	}
	var b bytes.Buffer
	err := r.tar(&b, append(files, entry{"etc/ssl/certs/ca-certificates.crt", 0o644, roots, 0}, entry{"usr/bin/keepmq", 0o755, p.content, 0},
		entry{volume[1:] + "/", 0o700, nil, imageUser}))
	if err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil },
		tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	image, err := mutate.ConfigFile(mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON), &v1.ConfigFile{
		OS: platform.OS, Architecture: platform.Architecture, Variant: platform.Variant, Created: v1.Time{Time: r.time}, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:         fmt.Sprintf("%d:%d", imageUser, imageUser),
			Entrypoint:   []string{"/usr/bin/keepmq"},
			Cmd:          []string{"serve", "--service"},
			WorkingDir:   volume, // so the default data folder is in the volume
			Env:          []string{"PATH=/usr/bin", "HOME=" + volume, "TMPDIR=" + volume},
			Volumes:      map[string]struct{}{volume: {}},
			ExposedPorts: map[string]struct{}{"8443/tcp": {}, "8883/tcp": {}},
			Labels:       map[string]string{"org.opencontainers.image.version": r.version, "org.opencontainers.image.licenses": "Apache-2.0"},
		}})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(image, layer)
}
