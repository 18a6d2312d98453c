package webhook

import "net/url"

// HiddenPart stands for the path and query of a URL. Many services put their key there.
const HiddenPart = "/…"

// ShownURL returns the part of a receiver's URL that anybody may see.
func ShownURL(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return "https://" + HiddenPart
	}
	if len(u.Path) > 1 || u.RawQuery != "" {
		return "https://" + u.Host + HiddenPart
	}
	return address
}
