// Package zones loads time zones. Use it in place of time.LoadLocation, which prefers the machine's zone files however old they are.
//
// The programs carry a release of the IANA Time Zone Database (https://www.iana.org/time-zones), which is in the public domain.
// The machine's files are used only if they are of a later release. scripts/zones renews the built-in one.
package zones

import (
	"archive/zip"
	"bufio"
	"cmp"
	_ "embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
)

var (
	//go:embed zoneinfo.zip
	archive string
	//go:embed release
	releaseFile string
)

// Release returns the name of the built-in release, such as 2026c.
func Release() string {
	name, _, _ := strings.Cut(releaseFile, " ")
	return name
}

// sources returns the sets of zone files to look in, the latest release first.
var sources = sync.OnceValue(func() []fs.FS {
	return sourcesWith(cmp.Or(os.Getenv("ZONEINFO"), "/usr/share/zoneinfo"))
})

func sourcesWith(folder string) (all []fs.FS) {
	if releaseIn(folder) > Release() {
		all = append(all, os.DirFS(folder))
	}
	builtIn, err := zip.NewReader(strings.NewReader(archive), int64(len(archive)))
	if err != nil {
		return all // the tests rule this out
	}
	return append(all, builtIn)
}

var releaseName = regexp.MustCompile(`^(?:# version )?(\d{4}[a-z])`)

// releaseIn returns the release of the zone files in a folder, or "" if it is unknown. It tries the file that Linux has, then that of macOS.
func releaseIn(folder string) string {
	for _, name := range []string{"tzdata.zi", "+VERSION"} {
		if match := releaseName.FindStringSubmatch(firstLine(filepath.Join(folder, name))); match != nil {
			return match[1]
		}
	}
	return ""
}

func firstLine(name string) string {
	file, err := os.Open(name)
	if err != nil {
		return ""
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	lines.Scan()
	return lines.Text()
}

// read returns the file of a zone from the first source that has it.
func read(from []fs.FS, name string) ([]byte, error) {
	name = strings.TrimPrefix(name, "posix/") // some systems have each zone there again
	for _, files := range from {
		data, err := fs.ReadFile(files, name)
		if err == nil {
			return data, nil
		}
	}
	return nil, fmt.Errorf("unknown time zone %s", name)
}

// cacheSize is above the number of zones. It is needed because a file system accepts many spellings of one name.
const cacheSize = 1024

var (
	cacheMu sync.Mutex // guards cache
	cache   = map[string]*time.Location{}
)

// Load returns the zone with a name such as Europe/Berlin. It accepts all that time.LoadLocation does.
func Load(name string) (*time.Location, error) {
	if name == "" || name == "UTC" || name == "Local" {
		return time.LoadLocation(name)
	}
	cacheMu.Lock()
	zone := cache[name]
	cacheMu.Unlock()
	if zone != nil {
		return zone, nil
	}
	zone, err := load(sources(), name)
	if err != nil {
		return nil, err
	}
	cacheMu.Lock()
	defer cacheMu.Unlock()
	if len(cache) >= cacheSize {
		clear(cache)
	}
	cache[name] = zone
	return zone, nil
}

func load(from []fs.FS, name string) (*time.Location, error) {
	data, err := read(from, name)
	if err != nil {
		return time.LoadLocation(name) // a name that only this machine has
	}
	return time.LoadLocationFromTZData(name, data)
}

// LocalName returns this machine's name for its zone, or "" if that cannot be found, as on Windows. It may not be a valid zone name.
func LocalName() string {
	name, set := os.LookupEnv("TZ")
	if !set {
		name, _ = filepath.EvalSymlinks("/etc/localtime") // without the link, the name is unknown
	}
	name = strings.Replace(name, "zoneinfo.default/", "zoneinfo/", 1) // macOS, until it has updated its zones
	if _, below, found := strings.Cut(name, "zoneinfo/"); found {
		name = below
	}
	return strings.TrimPrefix(strings.TrimPrefix(name, ":"), "posix/")
}

// UpdateLocal gives time.Local the current rules of this machine's zone. Call it first in main, before any goroutine starts.
func UpdateLocal() {
	name := LocalName()
	// A container's /etc/localtime often links to UTC, while the host's zone file is mounted over that.
	if name == "" || strings.HasSuffix(name, "UTC") {
		return
	}
	data, err := read(sources(), name)
	if err != nil {
		return
	}
	zone, err := time.LoadLocationFromTZData("Local", data)
	if err == nil {
		time.Local = zone
	}
}
