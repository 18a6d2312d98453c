package main

import (
	"io"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/rpm"
)

// linux writes the package that deploy/linux/nfpm.yaml describes, as "deb" or "rpm".
func (r *release) linux(format string, p program) error {
	values := map[string]string{"VERSION": r.version, "ARCH": p.arch, "PROGRAM": p.path}
	if p.arch == "arm" {
		values["ARCH"] = "arm7"
	}
	config, err := nfpm.ParseFileWithEnvMapping("deploy/linux/nfpm.yaml", func(name string) string { return values[name] })
	if err != nil {
		return err
	}
	info, err := config.Get(format)
	if err != nil {
		return err
	}
	info.MTime = r.time
	info = nfpm.WithDefaults(info)
	packager := map[string]nfpm.Packager{"deb": deb.Default, "rpm": rpm.DefaultRPM}[format]
	return r.write(packager.ConventionalFileName(info), func(w io.Writer) error { return packager.Package(info, w) })
}
