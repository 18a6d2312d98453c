package core

import (
	"net/netip"
	"slices"
)

// Tidy returns groups sorted, each once.
func Tidy(groups []string) []string {
	all := slices.Clone(groups)
	slices.Sort(all)
	return slices.Compact(all)
}

// Clip bounds a text that a stranger sent and makes it fit to be shown.
func Clip(s string) string {
	out := make([]rune, 0, 200)
	for _, c := range s {
		if len(out) == cap(out) {
			break
		}
		if c < ' ' || c == 0x7f || c == '\uFFFD' {
			c = '?'
		}
		out = append(out, c)
	}
	return string(out)
}

// AddressText is empty for an address that is not known.
func AddressText(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.Unmap().String()
}
