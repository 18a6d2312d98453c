// Packager turns compiled programs into a release: deb and rpm packages, an OCI image, the
// Helm chart, archives for macOS and Windows, SBOMs and checksums. The same input gives the
// same bytes. Run it from the repository's root; scripts/packages does.
//
// It is a module of its own, so that the server does not depend on packaging libraries.
package main

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// A release holds the settings that all files of a release share.
type release struct {
	version string
	time    time.Time
	out     string
	sums    []string
}

// A program is keepmq compiled for one operating system and architecture.
type program struct {
	path, os, arch string
	build          *buildinfo.BuildInfo
	content        []byte
}

func main() {
	var r release
	flag.StringVar(&r.version, "version", "", "the release's version, such as 1.2.3")
	flag.StringVar(&r.out, "out", "dist", "the folder to write to")
	seconds := flag.Int64("time", 0, "the time of all files, in Unix seconds")
	flag.Parse()
	r.time = time.Unix(*seconds, 0).UTC()
	if err := r.build(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "packager:", err)
		os.Exit(1)
	}
}

func (r *release) build(paths []string) error {
	if !regexp.MustCompile(`^\d+\.\d+\.\d+(-[0-9A-Za-z.]+)?$`).MatchString(r.version) || len(paths) == 0 {
		return fmt.Errorf("give a -version such as 1.2.3 or 1.2.3-rc.1, not %q, and one program for each architecture", r.version)
	}
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	var servers []program
	for _, path := range paths {
		p, err := load(path)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if p.os == "linux" {
			servers = append(servers, p)
			err = errors.Join(r.linux("deb", p), r.linux("rpm", p))
		} else {
			err = r.commandLine(p)
		}
		if err := errors.Join(err, r.sbom(p)); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	if len(servers) > 0 {
		if err := errors.Join(r.image(servers), r.chart()); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(r.out, "SHA256SUMS"), []byte(strings.Join(r.sums, "")), 0o644)
}

func load(path string) (p program, err error) {
	p.path = path
	if p.build, err = buildinfo.ReadFile(path); err != nil {
		return p, err
	}
	for _, s := range p.build.Settings {
		switch s.Key {
		case "GOOS":
			p.os = s.Value
		case "GOARCH":
			p.arch = s.Value
		}
	}
	p.content, err = os.ReadFile(path)
	return p, err
}

// baseName returns the name of a program's files in the release, without their extensions.
func (r *release) baseName(p program) string {
	if p.os == "linux" {
		return fmt.Sprintf("keepmq-%s-%s", r.version, p.arch)
	}
	return fmt.Sprintf("keepmq-%s-%s-%s", r.version, p.os, p.arch)
}

// write adds a file to the release and to its checksums.
func (r *release) write(name string, content func(io.Writer) error) error {
	var b bytes.Buffer
	if err := content(&b); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	r.sums = append(r.sums, fmt.Sprintf("%x  %s\n", sha256.Sum256(b.Bytes()), name))
	return os.WriteFile(filepath.Join(r.out, name), b.Bytes(), 0o644)
}
