package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// An entry is a file of an archive, or a folder if its name ends in a slash.
type entry struct {
	name    string
	mode    int64
	content []byte
	owner   int
}

// tar writes an archive that holds nothing of the machine that built it.
func (r *release) tar(w io.Writer, all []entry) error {
	t := tar.NewWriter(w)
	for _, e := range all {
		if err := t.WriteHeader(&tar.Header{Name: e.name, Mode: e.mode, Size: int64(len(e.content)), Uid: e.owner, Gid: e.owner, ModTime: r.time}); err != nil {
			return err
		}
		if _, err := t.Write(e.content); err != nil {
			return err
		}
	}
	return t.Close()
}

// entries returns the files below dir, sorted by name.
func entries(dir string) (all []entry, err error) {
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(filepath.Join(dir, name))
		all = append(all, entry{name: name, mode: 0o644, content: b})
		return err
	})
	return all, err
}

// chart writes the Helm chart with the release's version.
func (r *release) chart() error {
	all, err := entries("deploy/helm")
	if err != nil {
		return err
	}
	for i, e := range all {
		if e.name == "keepmq/Chart.yaml" {
			all[i].content = bytes.ReplaceAll(e.content, []byte(": 0.0.0"), []byte(": "+r.version))
		}
	}
	return r.write("keepmq-"+r.version+".tgz", func(w io.Writer) error {
		z := gzip.NewWriter(w)
		return errors.Join(r.tar(z, all), z.Close())
	})
}
