package userfile

import (
	"bytes"
	"errors"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// Sheet returns a file that a spreadsheet saved as UTF-8 with Unix line endings.
func Sheet(file []byte) (text string, err error) {
	if file = Text(file); bytes.IndexByte(file, 0) >= 0 {
		return "", errors.New(`this is not a text file; save it as "CSV UTF-8"`)
	}
	if !utf8.Valid(file) { // Excel's plain "CSV" in western locales
		file, err = charmap.Windows1252.NewDecoder().Bytes(file)
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(file)), err
}
