package main

import (
	"archive/tar"
	"archive/zip"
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

// tar writes an archive that does not depend on the machine that built it.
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

func (r *release) tarGzip(w io.Writer, all []entry) error {
	z := gzip.NewWriter(w)
	return errors.Join(r.tar(z, all), z.Close())
}

// zip is like tar, in the format that Windows opens.
func (r *release) zip(w io.Writer, all []entry) error {
	z := zip.NewWriter(w)
	for _, e := range all {
		header := &zip.FileHeader{Name: e.name, Method: zip.Deflate, Modified: r.time}
		header.SetMode(fs.FileMode(e.mode))
		file, err := z.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := file.Write(e.content); err != nil {
			return err
		}
	}
	return z.Close()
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
	return r.write("keepmq-"+r.version+".tgz", func(w io.Writer) error { return r.tarGzip(w, all) })
}

// commandLine writes the archive of a program for macOS or Windows.
func (r *release) commandLine(p program) error {
	licence, err := os.ReadFile("LICENSE")
	if err != nil {
		return err
	}
	name, extension, pack := "keepmq", ".tar.gz", r.tarGzip
	if p.os == "windows" {
		name, extension, pack = "keepmq.exe", ".zip", r.zip
	}
	all := []entry{{name: "LICENSE", mode: 0o644, content: licence}, {name: name, mode: 0o755, content: p.content}}
	return r.write(r.baseName(p)+extension, func(w io.Writer) error { return pack(w, all) })
}
