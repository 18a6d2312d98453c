package branding

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/colour"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
)

// MaxLogo is the maximum size of a logo file, in bytes.
const MaxLogo = 128 << 10

// The backgrounds that are hardest to read on, as in the console's style sheet.
var (
	lightPage = colour.RGB{0xf4, 0xf6, 0xf7}
	darkPage  = colour.RGB{0x16, 0x1d, 0x21}
)

// normalColour returns a colour such as "0AF" as "#00aaff".
func normalColour(text string) (string, error) {
	digits := strings.ToLower(strings.TrimPrefix(strings.TrimSpace(text), "#"))
	if digits == "" {
		return "", nil
	}
	if len(digits) == 3 {
		digits = string([]byte{digits[0], digits[0], digits[1], digits[1], digits[2], digits[2]})
	}
	if b, err := hex.DecodeString(digits); err != nil || len(b) != 3 {
		return "", errs.E(errs.Invalid, "colour must have six hexadecimal digits, as in #1d4ed8")
	}
	return "#" + digits, nil
}

// logoURL returns an image file as a data: URL. Its content decides the type, not its name.
func logoURL(file []byte) (string, error) {
	if len(file) == 0 {
		return "", nil
	}
	if len(file) > MaxLogo {
		return "", errs.E(errs.Invalid, "the logo is larger than %d KiB; scale it down to about 128 pixels", MaxLogo>>10)
	}
	media := http.DetectContentType(file)
	if media != "image/png" && media != "image/jpeg" && media != "image/webp" {
		file, media = textfile.Text(file), "image/svg+xml"
		if !isSVG(file) {
			return "", errs.E(errs.Invalid, "the logo must be a PNG, JPEG, WebP or SVG file")
		}
	}
	return "data:" + media + ";base64," + base64.StdEncoding.EncodeToString(file), nil
}

// isSVG reports whether the first element of an XML file is one that browsers draw.
func isSVG(file []byte) bool {
	decoder := xml.NewDecoder(bytes.NewReader(file))
	decoder.Strict = false
	decoder.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil }
	for {
		token, err := decoder.Token()
		if err != nil {
			return false
		}
		if start, ok := token.(xml.StartElement); ok {
			return start.Name == xml.Name{Space: "http://www.w3.org/2000/svg", Local: "svg"}
		}
	}
}

// StyleSheet returns the CSS that gives the console this brand. The colour is darkened for
// the light theme, and lightened for the dark one, until text in it is readable.
func (b Brand) StyleSheet() string {
	var css strings.Builder
	if accent, ok := colour.Parse(b.Colour); ok {
		const rule = ":root { --accent: %s; }"
		fmt.Fprintf(&css, rule+"\n", accent.ReadableOn(lightPage, colour.RGB{0, 0, 0}))
		fmt.Fprintf(&css, "@media (prefers-color-scheme: dark) { "+rule+" }\n", accent.ReadableOn(darkPage, colour.RGB{255, 255, 255}))
	}
	if b.Logo != "" {
		css.WriteString(`.brand img { content: url("` + b.Logo + `"); width: auto; max-width: 7rem; object-fit: contain; }` + "\n")
		// A dark logo on a transparent ground would vanish in the dark theme.
		css.WriteString("@media (prefers-color-scheme: dark) { .brand img { padding: 2px; border-radius: 6px; background: #fff; } }\n")
	}
	return css.String()
}
