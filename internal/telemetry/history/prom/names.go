package prom

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// metricName turns motor.rpm[0] into motor_rpm_0, and keeps letters and digits of any
// script. The label "channel" has the exact name.
func metricName(channel string) string {
	if !isASCII(channel) && !strings.ContainsFunc(channel, unicode.IsLetter) {
		return channel // only its symbols distinguish it from others
	}
	return joinWords(channel, isWordRune)
}

// asciiName is the metric name without any character beyond ASCII, such as temp_rature.
// Saved dashboards use it.
func asciiName(channel string) string {
	return joinWords(channel, func(r rune) bool { return r < utf8.RuneSelf && isWordRune(r) })
}

func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf })
}

func isWordRune(r rune) bool {
	return r == '_' || unicode.IsLetter(r) || unicode.IsMark(r) || unicode.IsNumber(r)
}

// joinWords joins the runs of word characters with _, and puts _ before a leading digit.
func joinWords(s string, isWord func(rune) bool) string {
	name := strings.Join(strings.FieldsFunc(s, func(r rune) bool { return !isWord(r) }), "_")
	if name == "" || name[0] <= '9' {
		return "_" + name
	}
	return name
}
