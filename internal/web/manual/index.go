package manual

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/yuin/goldmark/ast"
	extension "github.com/yuin/goldmark/extension/ast"
)

// A Chapter is the links below one heading of the index.
type Chapter struct {
	Title  string // empty for what precedes the first subheading
	Topics []Topic
}

// A Topic is the links in a table row that begins with a label, or else a single link without a title.
type Topic struct {
	Title string
	Links []Link
}

// A Link leads to a page of the manual.
type Link struct {
	Words   string
	Address string
}

// Has reports whether the topic leads to that address.
func (t Topic) Has(address string) bool {
	return slices.ContainsFunc(t.Links, func(link Link) bool { return link.Address == address })
}

// readChapters groups the links of the index, which already have their addresses.
func readChapters(document ast.Node, source []byte) []Chapter {
	chapters := []Chapter{{}}
	for block := document.FirstChild(); block != nil; block = block.NextSibling() {
		chapter := &chapters[len(chapters)-1]
		switch block := block.(type) {
		case *ast.Heading:
			if block.Level > 1 {
				chapters = append(chapters, Chapter{Title: plainText(block, source)})
			}
		case *extension.Table:
			for row := block.FirstChild(); row != nil; row = row.NextSibling() {
				chapter.addRow(row, source)
			}
		default:
			chapter.addSingly(linksIn(block, source))
		}
	}
	return chapters
}

func (c *Chapter) addRow(row ast.Node, source []byte) {
	links := linksIn(row, source)
	if len(links) == 0 {
		return
	}
	label := row.FirstChild()
	if len(linksIn(label, source)) > 0 {
		c.addSingly(links)
		return
	}
	c.Topics = append(c.Topics, Topic{Title: plainText(label, source), Links: links})
}

func (c *Chapter) addSingly(links []Link) {
	for _, link := range links {
		c.Topics = append(c.Topics, Topic{Links: []Link{link}})
	}
}

// linksIn returns the links to other pages of the manual, each with a capital letter.
func linksIn(root ast.Node, source []byte) []Link {
	var links []Link
	walk(root, func(node ast.Node) {
		link, ok := node.(*ast.Link)
		if !ok || !strings.HasPrefix(string(link.Destination), Root+"/") {
			return
		}
		words := plainText(link, source)
		first, size := utf8.DecodeRuneInString(words)
		links = append(links, Link{Words: string(unicode.ToUpper(first)) + words[size:], Address: string(link.Destination)})
	})
	return links
}
