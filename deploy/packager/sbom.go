package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// sbom lists the Go modules that are linked into a program, in CycloneDX.
func (r *release) sbom(p program) error {
	component := func(path, version string) cdx.Component {
		purl := "pkg:golang/" + path + "@" + url.QueryEscape(version)
		return cdx.Component{Type: cdx.ComponentTypeLibrary, Name: path, Version: version, PackageURL: purl, BOMRef: purl}
	}
	self := component(p.build.Main.Path, "v"+r.version)
	self.Type, self.Hashes = cdx.ComponentTypeApplication, &[]cdx.Hash{{Algorithm: cdx.HashAlgoSHA256, Value: fmt.Sprintf("%x", sha256.Sum256(p.content))}}
	all := []cdx.Component{component("stdlib", strings.TrimPrefix(p.build.GoVersion, "go"))}
	for _, m := range p.build.Deps {
		all = append(all, component(m.Path, m.Version))
	}
	bom := cdx.NewBOM()
	bom.Metadata, bom.Components = &cdx.Metadata{Timestamp: r.time.Format(time.RFC3339), Component: &self}, &all
	return r.write(r.baseName(p)+".cdx.json", func(w io.Writer) error {
		return cdx.NewBOMEncoder(w, cdx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, cdx.SpecVersion1_5)
	})
}
