package console_test

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"strings"
	"testing"
)

// What others wrote is embedded as it was published: the files of the npm packages htmx.org 2.0.11,
// uplot 1.6.32, lucide-static 1.94.0, leaflet 1.9.4, topojson-client 3.1.0, world-atlas 2.0.2
// (countries-50m.json) and @fontsource-variable/inter 5.3.2.
func TestPublishedAssets(t *testing.T) {
	for name, want := range map[string]string{
		"countries.json": "04342cdc1e3016bcd7db1630de95684d67b79fe3c8c460321e87aef469502394",
		"countries.txt":  "8048290dfdb6e83fbed17e8985c8cfc4ce9da9b842642f3d3e497280790cfa31",
		"leaflet.css":    "a7837102824184820dfa198d1ebcd109ff6d0ff9a2672a074b9a1b4d147d04c6",
		"leaflet.js":     "db49d009c841f5ca34a888c96511ae936fd9f5533e90d8b2c4d57596f4e5641a",
		"leaflet.txt":    "53e8dc25862014e4324741ca18fbe3611e11d42ef69f59f86ea8c5389647d4cb",
		"topojson.js":    "25cd02ae486cc5063e0215a4e4cfb15de83700c87ac48bac4d57dc6aaf3ebb89",
		"topojson.txt":   "4c4d15b635e04e691825a76db7d33f7f2033b55669a7430011694f31e6c65999",
		"htmx.js":        "d6fdc75f204e6bdefa99b69bf1e6d4ac69b8a364f77929f45c13476b4000f717",
		"htmx.txt":       "d3d2456f76414f2456104660ebd65aff1c04cd7966b942bdabd63f3cdb316a38",
		"inter.txt":      "3b0a5fca3d17942cde889069889dedbbbd075e9b599968c82a95f4d944e9b345",
		"inter.woff2":    "7607354f1c7c3affaa83d5efbc70b35528d5f4a9d2976f5537c21a5ffc9caa90",
		"lucide.txt":     "b495047bd93a9b06913511076f504daba17d5bbeb3e0650f3bb53a4220329c57",
		"uplot.css":      "df630c6a8d6f8eeaff264b50f73ce5b114f646ffd9a0bb74f049b0a00135fa04",
		"uplot.js":       "19c8d4c6ad88929a79f4ae49d6f7161566dfd0ba3d15cc495e974f787eb78f1f",
		"uplot.txt":      "8f989229699b4fe2f1a0432d0e9edc338a8a911e250e2d1b01ecd770a5f5b1bd",
	} {
		b, err := os.ReadFile("assets/" + name)
		must(t, err)
		if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != want {
			t.Errorf("%s is not the published file: %x", name, sum)
		}
	}
	f := start(t)
	for _, name := range []string{"countries.txt", "htmx.txt", "inter.txt", "lucide.txt", "topojson.txt", "uplot.txt"} { // their licences go where they go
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
