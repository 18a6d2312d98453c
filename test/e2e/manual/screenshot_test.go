package manual

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
)

var screenshots = flag.Bool("screenshots", false, "renew the pictures in docs/images")

// Pictures are embedded in the program.
const maxPictureSize = 150_000

// A picture is the top of a console page.
type picture struct {
	Path          string
	Click         []string // links to follow from there
	Select        string   // a live row to choose, once it has had a few messages
	Width, Height int
}

func TestFleetPictures(t *testing.T) {
	if !*screenshots {
		t.Skip("make screenshots runs this")
	}
	r := newReader(t)
	r.withServer()
	r.run("echo | keepmq me set --email admin@example.com")
	r.run(`printf '\na password for the pictures\n' | keepmq me password`) // or the overview asks for one
	fleet := r.start("keepmq simulate 2>&1")
	fleet.await(func() bool { return running.MatchString(fleet.stdout()) })
	dashboard := regexp.MustCompile(`/dashboards/one\?(id=\w+&org=(\w+))`).FindStringSubmatch(fleet.stdout())
	r.values["ORG"] = dashboard[2]
	alarmed := func() bool { return strings.Contains(r.run(r.fill("keepmq alarm list --org ORG")), "cold-7") }
	if !eventually(alarmed) {
		t.Fatal("the fleet has no alarm")
	}
	r.pictures = map[string]picture{
		"dashboard":    {Path: dashboard[0], Width: 1440, Height: 900},
		"overview":     {Path: "/?org=ORG", Height: 800},
		"devices":      {Path: "/devices?org=ORG", Height: 720},
		"device":       {Path: "/devices/one?org=ORG&type=coldroom&id=cold-7", Height: 800},
		"topics":       {Path: "/topics?org=ORG", Select: "evt/status/fmt/json", Height: 1000},
		"client":       {Path: "/clients?org=ORG&search=cold-7", Click: []string{"cold-7"}, Height: 760},
		"panel-editor": {Path: "/dashboards/panel?panel=4&" + dashboard[1], Height: 860},
	}
	for name := range r.pictures {
		r.photograph(name)
	}
}

// photograph renews one of the reader's pictures, if -screenshots is set.
func (r *reader) photograph(name string) {
	p, ok := r.pictures[name]
	if !ok || !*screenshots {
		return
	}
	p.Path = r.fill(p.Path)
	p.Width = cmp.Or(p.Width, 1200)
	params, err := json.Marshal(map[string]any{
		"chromium": testtool.Path(r.T, "chromium-headless-shell"),
		"console":  "https://localhost:" + r.https,
		"signIn":   strings.TrimSpace(r.run("keepmq console link")),
		"picture":  p,
		"file":     r.path("picture.png"),
	})
	require.OK(r.T, err)
	node := exec.CommandContext(r.Context(), "node", "screenshot.mjs")
	node.Env = append(os.Environ(), "PARAMS="+string(params), "HOME="+r.TempDir())
	if out, err := node.CombinedOutput(); err != nil {
		r.Fatalf("picture %s: %v\n%s", name, err, out)
	}

	full, err := png.Decode(strings.NewReader(r.read("picture.png")))
	require.OK(r.T, err)
	var small bytes.Buffer
	encoder := png.Encoder{CompressionLevel: png.BestCompression}
	require.OK(r.T, encoder.Encode(&small, reduceColours(full)))
	if small.Len() > maxPictureSize {
		r.Errorf("picture %s has %d bytes; the limit is %d", name, small.Len(), maxPictureSize)
	}
	require.OK(r.T, os.WriteFile("../../../docs/images/"+name+".png", small.Bytes(), 0o644))
}

// reduceColours keeps the 256 most frequent colours. It passes over a rare colour that is close to
// one that it has, which leaves room for those of thin lines.
func reduceColours(full image.Image) image.Image {
	const frequent, near = 2000, 250 // pixels; squared distance
	bounds := full.Bounds()
	counts := map[color.RGBA]int{}
	for y := range bounds.Dy() {
		for x := range bounds.Dx() {
			counts[color.RGBAModel.Convert(full.At(x, y)).(color.RGBA)]++
		}
	}
	var palette color.Palette
	for _, c := range slices.SortedFunc(maps.Keys(counts), func(a, b color.RGBA) int { return counts[b] - counts[a] }) {
		if len(palette) == 256 {
			break
		}
		if len(palette) == 0 || counts[c] > frequent || distance(c, palette.Convert(c).(color.RGBA)) > near {
			palette = append(palette, c)
		}
	}
	reduced := image.NewPaletted(bounds, palette)
	draw.Draw(reduced, bounds, full, image.Point{}, draw.Src)
	return reduced
}

func distance(a, b color.RGBA) int {
	red, green, blue := int(a.R)-int(b.R), int(a.G)-int(b.G), int(a.B)-int(b.B)
	return red*red + green*green + blue*blue
}
