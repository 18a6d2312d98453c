package manual

import (
	"net/url"
	"path"
	"strings"
)

// repository is the target of links that leave docs/, because the program embeds no other files.
const repository = "https://github.com/keepmq/keepmq/blob/main/"

// Address returns where a server shows the target of a link in the named page.
func Address(page, link string) string {
	target, err := url.Parse(link)
	if err != nil || target.Scheme != "" || target.Host != "" || target.Path == "" || path.IsAbs(target.Path) {
		return link
	}
	anchor := ""
	if target.Fragment != "" {
		anchor = "#" + target.EscapedFragment()
	}
	file := path.Join("docs", path.Dir(page), target.EscapedPath())
	if file == "docs" || file == "docs/"+IndexName+".md" {
		return Root + anchor
	}
	if inManual, ok := strings.CutPrefix(file, "docs/"); ok {
		return Root + "/" + strings.TrimSuffix(inManual, ".md") + anchor
	}
	return repository + file + anchor
}
