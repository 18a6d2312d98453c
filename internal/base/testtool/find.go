package testtool

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Cache is the folder into which scripts/unpack-debian unpacks what the system lacks. It need not exist.
// It is empty if the process was started outside the repository.
var Cache = findCache()

// Tests also start tools by name, from shell scripts and through other programs.
func init() {
	if Cache != "" {
		_ = os.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Join(Cache, "bin")) // the name and the value are valid
	}
}

func findCache() string {
	dir, err := os.Getwd()
	if err != nil {
		return ""
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "scripts", "unpack-debian")); err == nil {
			return filepath.Join(dir, "bin", "test", "debian")
		}
	}
	return ""
}

// Find returns the file of a tool, in Cache or on the system, or "" if there is none.
//
// name is a program's name, or the absolute path that a file has on Debian. A path may have
// wildcards, and then the last match counts. For an unpacked program, Find returns its wrapper.
func Find(name string) string {
	if !filepath.IsAbs(name) {
		if file, err := exec.LookPath(name); err == nil {
			return file
		}
		name = "/usr/sbin/" + name // not in everybody's PATH
	}
	if Cache != "" {
		unpacked := filepath.Join(Cache, "root", name)
		if strings.HasSuffix(filepath.Dir(name), "bin") {
			unpacked = filepath.Join(Cache, "bin", filepath.Base(name))
		}
		if file := lastMatch(unpacked); file != "" {
			return file
		}
	}
	return lastMatch(name)
}

func lastMatch(pattern string) string {
	if _, err := os.Stat(pattern); err == nil {
		return pattern
	}
	matches, _ := filepath.Glob(pattern) // a malformed pattern matches nothing
	if len(matches) == 0 {
		return ""
	}
	return matches[len(matches)-1]
}

// Path is Find for a test that cannot do without the tool: it calls Missing if there is none.
func Path(t testing.TB, name string) string {
	t.Helper()
	Uses(t, name)
	file := Find(name)
	if file == "" {
		Missing(t, name)
	}
	return file
}

// Installed returns a file that scripts/setup-test has put below bin/test, such as "helm/bin/helm".
// It calls Missing if there is none.
func Installed(t testing.TB, name string) string {
	t.Helper()
	Uses(t, name)
	file := filepath.Join(filepath.Dir(Cache), name)
	if _, err := os.Stat(file); err != nil {
		Missing(t, name)
	}
	return file
}
