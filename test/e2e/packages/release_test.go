// Package packages_test installs what `make packages` builds, and runs it outside the checkout.
package packages_test

import (
	"archive/zip"
	"bytes"
	"flag"
	"io/fs"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/server"
)

func TestMain(m *testing.M) { server.Main(m) }

// sh runs a script in dir and returns its output. It gets args as $1 and so on.
func sh(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), "sh", append([]string{"-ec", script, "sh"}, args...)...)
	var stderr bytes.Buffer
	c.Dir, c.Stderr = dir, &stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", script, err, out, &stderr)
	}
	return string(out)
}

func has(t *testing.T, text string, all ...string) {
	t.Helper()
	for _, want := range all {
		if !strings.Contains(text, want) {
			t.Errorf("want %q in:\n%s", want, text)
		}
	}
}

func TestRelease(t *testing.T) {
	work := t.TempDir()
	// The second build has another folder, other file times and modes, and another time zone.
	sh(t, "../../..", `GOGC=300 go build -C deploy/packager -trimpath -o "$1/packager" .
		"$1/packager" -version 1.2.3 -time 1800000000 -out "$1/first" "$2"
		umask 077
		cp -r deploy docs LICENSE "$1" && cp "$2" "$1/copy" && cd "$1"
		TZ=Asia/Tokyo ./packager -version 1.2.3 -time 1800000000 copy
		diff -r first dist
		cd dist && sha256sum -c SHA256SUMS`, work, server.Program(t))
	dist := filepath.Join(work, "dist")
	has(t, sh(t, dist, `cat *.cdx.json`), "CycloneDX", "pkg:golang/modernc.org/sqlite@v", "pkg:golang/stdlib@1.")
	tests := map[string]func(*testing.T, string){"signature": testSignature, "deb": testDeb, "rpm": testRPM, "image": testImage, "chart": testChart}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) { test(t, dist) })
	}
	t.Run("archives", func(t *testing.T) { testArchives(t, work) })
}

// testArchives packs an empty program for macOS and Windows, since keepmq takes minutes to compile for each.
func testArchives(t *testing.T, work string) {
	sums := sh(t, work, `echo 'package main; func main() {}' > empty.go
		for system in darwin windows; do CGO_ENABLED=0 GOOS=$system GOARCH=arm64 go build -o $system empty.go; done
		./packager -version 1.2.3 -time 1800000000 -out archives darwin windows
		TZ=Asia/Tokyo ./packager -version 1.2.3 -time 1800000000 -out again darwin windows
		diff -r archives again
		cd archives
		tar -xzf keepmq-1.2.3-darwin-arm64.tar.gz
		test -x keepmq
		cmp keepmq ../darwin
		sha256sum -c SHA256SUMS`)
	has(t, sums, "darwin-arm64.tar.gz", "darwin-arm64.cdx.json", "windows-arm64.zip", "windows-arm64.cdx.json")
	archive, err := zip.OpenReader(filepath.Join(work, "archives/keepmq-1.2.3-windows-arm64.zip"))
	require.OK(t, err)
	defer archive.Close()
	packed, err := fs.ReadFile(archive, "keepmq.exe")
	require.OK(t, err)
	if string(packed) != sh(t, work, "cat windows") {
		t.Error("keepmq.exe is not the program")
	}
}

var goInstall = flag.Bool("go-install", false, "run TestGoInstall, which compiles the last commit again")

func TestGoInstall(t *testing.T) {
	if !*goInstall {
		t.Skip("it takes minutes; add -go-install")
	}
	root := emptyRoot(t)
	sh(t, "../../..", `module=$(go list -m) commit=$(git rev-parse HEAD)
		export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$PWD.insteadOf" GIT_CONFIG_VALUE_0="https://$module"
		cd "$1" && install -d -o 1234 var/lib/keepmq
		CGO_ENABLED=0 GOPRIVATE=$module GOBIN=$1/usr/bin go install -trimpath "$module/cmd/keepmq@$commit"`, root)
	w, stop := confine(t, root, "1234:1234", "/var/lib/keepmq", nil, "/usr/bin/keepmq", "serve", "--service")
	defer stop()
	mainJob(t, w)
}
