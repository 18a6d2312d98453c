package dashboard

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
)

const (
	maxEmbedSites = 10
	// MaxEmbed is how long a link's list of sites may be. Proxies limit the header field that it goes into.
	MaxEmbed = 1000
)

// origin matches only characters that have no special meaning in a content security policy.
var origin = regexp.MustCompile(`^(https://[a-z0-9-]{1,63}(?:\.[a-z0-9-]{1,63})*)(?::([1-9][0-9]{0,4}))?/?$`)

// parseEmbed checks a list of sites, and returns their origins with spaces between them.
func parseEmbed(list string) (string, error) {
	sites := strings.Fields(strings.ReplaceAll(list, ",", " "))
	if len(sites) > maxEmbedSites || len(list) > MaxEmbed {
		return "", errs.E(errs.Invalid, "embed takes %d sites and %d characters; create another link for the rest", maxEmbedSites, MaxEmbed)
	}
	var origins []string
	for _, site := range sites {
		parsed, ok := parseOrigin(site)
		if !ok {
			return "", errs.E(errs.Invalid, "embed must list sites as https://HOST or https://HOST:PORT, "+
				"without a path or a wildcard and with international names as xn--, not %.80q", site)
		}
		if !slices.Contains(origins, parsed) {
			origins = append(origins, parsed)
		}
	}
	return strings.Join(origins, " "), nil
}

func parseOrigin(site string) (string, bool) {
	lower := strings.ToLower(site)
	match := origin.FindStringSubmatch(lower)
	if match == nil || len(lower) != len(site) { // some other letters become ASCII in lower case
		return "", false
	}
	host, port := match[1], match[2]
	if port == "" || port == "443" {
		return host, true
	}
	_, err := strconv.ParseUint(port, 10, 16)
	return host + ":" + port, err == nil
}
