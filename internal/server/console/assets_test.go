package console_test

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"strings"
	"testing"
)

// What others wrote is embedded as it was published: htmx 2.0.11 and uPlot 1.6.32, the
// files of their npm packages.
func TestPublishedAssets(t *testing.T) {
	for name, want := range map[string]string{
		"htmx.js":   "d6fdc75f204e6bdefa99b69bf1e6d4ac69b8a364f77929f45c13476b4000f717",
		"htmx.txt":  "d3d2456f76414f2456104660ebd65aff1c04cd7966b942bdabd63f3cdb316a38",
		"uplot.css": "df630c6a8d6f8eeaff264b50f73ce5b114f646ffd9a0bb74f049b0a00135fa04",
		"uplot.js":  "19c8d4c6ad88929a79f4ae49d6f7161566dfd0ba3d15cc495e974f787eb78f1f",
		"uplot.txt": "8f989229699b4fe2f1a0432d0e9edc338a8a911e250e2d1b01ecd770a5f5b1bd",
	} {
		b, err := os.ReadFile("assets/" + name)
		must(t, err)
		if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != want {
			t.Errorf("%s is not the published file: %x", name, sum)
		}
	}
	f := start(t)
	for _, name := range []string{"htmx.txt", "uplot.txt"} { // their licences go where they go
		f.do(t, "GET", "/assets/"+name).is(t, 200).says(t, "Permission")
	}
}

// The settings of htmx that keep it from running text as a program are on every page
// that loads it.
func TestSettingsOfHTMX(t *testing.T) {
	f := start(t)
	f.signIn(t)
	a := f.do(t, "GET", "/").is(t, 200)
	if strings.Index(a.body, "/assets/page.js") > strings.Index(a.body, "/assets/htmx.js") {
		t.Error("htmx is there before what guards it")
	}
	for _, want := range []string{`"allowEval":false`, `"includeIndicatorStyles":false`, `"allowScriptTags":false`, `"selfRequestsOnly":true`, `"historyCacheSize":0`} {
		a.says(t, want)
	}
}
