package reading

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/packed"
)

// hexValue matches 0x7FFF, 7FFFh and 7FFF. The last form needs a letter to differ from a decimal number.
var hexValue = regexp.MustCompile(`^(?i:0x([0-9a-f]{1,16})|([0-9a-f]{2,16})h|((?:[0-9a-f]{2}){1,8}))$`)

// isMissing compares a value as it was sent, before any scale. So 999 also matches "999.0 °C".
func (m Meaning) isMissing(written string, number json.Number, signedBits int) bool {
	written = strings.TrimSpace(written)
	return slices.ContainsFunc(m.Missing, func(missing string) bool {
		digits := hexDigits(missing)
		if strings.EqualFold(written, missing) || digits != "" && strings.EqualFold(written, digits) && !isDecimal(written) {
			return true
		}
		return m.Kind != KindText && number != "" && m.isMissingNumber(string(number), missing, digits, signedBits)
	})
}

// isMissingNumber compares a number with a value as a data sheet writes it: also in hex, with or without a sign, or after the scale.
func (m Meaning) isMissingNumber(number, missing, digits string, signedBits int) bool {
	if digits != "" {
		bits, _ := strconv.ParseUint(digits, 16, 64) // they are at most 16
		if signedBits == unknownBits {               // 0xFF is hardly meant for -1, but 0xFFFF is
			signedBits = max(16, 4*len(digits))
		}
		signed := int64(bits)
		if signedBits > 0 && signedBits < 64 && bits>>signedBits == 0 {
			signed = packed.Signed(bits, signedBits)
		}
		return sameNumber(number, strconv.FormatUint(bits, 10)) || sameNumber(number, strconv.FormatInt(signed, 10))
	}
	if sameNumber(number, missing) {
		return true
	}
	// A whole number cannot be 327.67, unless that is meant after its scale.
	isScaled := m.Scales() && isDecimal(strings.TrimPrefix(number, "-")) && strings.Contains(strings.TrimRight(missing, ".0"), ".")
	return isScaled && sameNumber(writtenAs(m.scale(json.Number(number))), missing)
}

const unknownBits = -1

// signedBits returns the width of a channel's field if that is a signed integer, 0 if it is not, or unknownBits.
func (e *Event) signedBits(channel string) int {
	if e.decoder == nil {
		return unknownBits
	}
	bits, known := e.decoder.SignedBits(strings.TrimPrefix(channel, e.channel+"."))
	if !known {
		return unknownBits
	}
	return bits
}

// hexDigits returns the digits of a hexadecimal value, or "".
func hexDigits(text string) string {
	if text == "" || isDecimal(strings.TrimPrefix(text, "-")) {
		return ""
	}
	groups := hexValue.FindStringSubmatch(text)
	if groups == nil {
		return ""
	}
	if _, err := strconv.ParseFloat(groups[3], 64); err == nil { // as in 1e30
		return ""
	}
	return groups[1] + groups[2] + groups[3]
}

func isDecimal(text string) bool { return strings.Trim(text, "0123456789") == "" }

// fail notes that a channel's value was bad.
func (e *Event) fail(channel string, at time.Time) {
	if len(e.Failed) < maxValues {
		v := Value{Channel: channel}
		v.setTime(at)
		e.Failed = append(e.Failed, v)
	}
}
