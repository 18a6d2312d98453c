// Package colour adjusts colours so that text is readable.
package colour

import (
	"encoding/hex"
	"fmt"
	"math"
	"strings"
)

// MinContrast is above WCAG's 4.5 for text, which leaves room for the tinted backgrounds.
const MinContrast = 5.4

// An RGB is a colour's red, green and blue, from 0 to 255.
type RGB [3]float64

// Parse reads a colour of the form #rrggbb, and reports whether text is one.
func Parse(text string) (RGB, bool) {
	parts, err := hex.DecodeString(strings.TrimPrefix(text, "#"))
	if err != nil || len(parts) != 3 {
		return RGB{}, false
	}
	return RGB{float64(parts[0]), float64(parts[1]), float64(parts[2])}, true
}

// ReadableOn mixes c with the smallest amount of other that gives it enough contrast against background.
func (c RGB) ReadableOn(background, other RGB) RGB {
	for percent := 0.0; percent < 100; percent += 2 {
		var mixed RGB
		for i := range mixed {
			mixed[i] = math.Round(c[i] + (other[i]-c[i])*percent/100)
		}
		if Contrast(mixed, background) >= MinContrast {
			return mixed
		}
	}
	return other
}

// String returns c as #rrggbb.
func (c RGB) String() string { return fmt.Sprintf("#%02x%02x%02x", int(c[0]), int(c[1]), int(c[2])) }

// Contrast is the ratio that WCAG 2 defines.
func Contrast(a, b RGB) float64 {
	x, y := a.luminance()+0.05, b.luminance()+0.05
	return max(x, y) / min(x, y)
}

func (c RGB) luminance() float64 {
	var sum float64
	for i, weight := range []float64{0.2126, 0.7152, 0.0722} {
		v := c[i] / 255
		if v <= 0.04045 {
			sum += weight * v / 12.92
		} else {
			sum += weight * math.Pow((v+0.055)/1.055, 2.4)
		}
	}
	return sum
}
