package csvsheet

import (
	"strings"
	"time"

	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// A Format holds the settings that depend on the reader's locale. The zero value means decimal points and UTC.
type Format struct {
	DecimalComma bool // 1,5 with semicolons between cells, instead of 1.5 with commas
	Zone         *time.Location
}

// ParseDecimal parses the name of a decimal separator, and reports whether it is the comma.
func ParseDecimal(name string) (comma bool, err error) {
	if name != "" && name != "point" && name != "comma" {
		return false, errs.E(errs.Invalid, "decimal must be point (1.5, with commas between cells) or comma (1,5, with semicolons)")
	}
	return name == "comma", nil
}

// UsesDecimalComma reports whether the first language of an Accept-Language field writes 1,5.
func UsesDecimalComma(acceptLanguage string) bool {
	first, _, _ := strings.Cut(acceptLanguage, ",")
	first, _, _ = strings.Cut(first, ";")
	tag, err := language.Parse(strings.TrimSpace(first))
	if err != nil {
		return false
	}
	return strings.Contains(message.NewPrinter(tag).Sprintf("%.1f", 1.5), ",")
}
