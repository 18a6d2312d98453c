package iam

import (
	"net/netip"
	"slices"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// Tidy returns groups sorted, each once.
func Tidy(groups []string) []string {
	all := slices.Clone(groups)
	slices.Sort(all)
	return slices.Compact(all)
}

// Clip bounds a text that a stranger sent and makes it fit to be shown.
func Clip(s string) string { return safetext.Line(s, 200) }

// AddressText is empty for an address that is not known.
func AddressText(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.Unmap().String()
}
