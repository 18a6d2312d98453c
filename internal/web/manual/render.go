package manual

import (
	"fmt"
	"html/template"
	"slices"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	extast "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"
)

// A Page is one rendered file of the manual.
type Page struct {
	Name     string
	Title    string // its first heading
	HTML     template.HTML
	Sections []Section
	// Links are the targets of its links and pictures, as the Markdown has them.
	Links []string
	// Markup is the HTML in its source, which is not shown. It is usually a mistake, as in <name>.
	Markup []string
	// Chapters are the links of the index page, grouped for navigation. Other pages have none.
	Chapters []Chapter
}

// A Section is a heading, and the plain text up to the next one.
type Section struct {
	Level   int
	Heading string
	Anchor  string
	Text    string

	lower string // Text in lower case, for searches
}

// Has reports whether one of the page's headings has that anchor.
func (p *Page) Has(anchor string) bool {
	return slices.ContainsFunc(p.Sections, func(s Section) bool { return s.Anchor == anchor })
}

// scrolling lets wide tables and code scroll by themselves, also by keyboard. Replacing
// is safe, because goldmark escapes every "<" of the source.
var scrolling = strings.NewReplacer(
	"<table>", `<div class="wide" tabindex="0"><table>`,
	"</table>", "</table></div>",
	"<pre>", `<pre tabindex="0">`,
)

// Render turns the Markdown of the named page into HTML.
func Render(name string, source []byte) (*Page, error) {
	// The content security policy refuses style attributes, which tables would get by default.
	tables := extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))
	markdown := goldmark.New(goldmark.WithExtensions(tables, extension.Strikethrough))
	document := markdown.Parser().Parse(text.NewReader(source))

	page := &Page{Name: name, Title: name}
	page.readSections(document, source)
	page.readLinks(document, source)
	nameCells(document, source)
	linkPictures(document)
	if name == IndexName {
		page.Chapters = readChapters(document, source)
	}
	var html strings.Builder
	if err := markdown.Renderer().Render(&html, source, document); err != nil {
		return nil, fmt.Errorf("render %s: %w", name, err)
	}
	page.HTML = template.HTML(scrolling.Replace(html.String())) //nolint:gosec // goldmark escapes text, and leaves out HTML and dangerous links
	return page, nil
}

// readSections gives each heading its anchor, and collects the text below it.
func (p *Page) readSections(document ast.Node, source []byte) {
	taken := anchors{}
	for block := document.FirstChild(); block != nil; block = block.NextSibling() {
		words := plainText(block, source)
		if heading, ok := block.(*ast.Heading); ok {
			anchor := taken.add(words)
			heading.SetAttributeString("id", []byte(anchor))
			p.Sections = append(p.Sections, Section{Level: heading.Level, Heading: words, Anchor: anchor})
		} else if len(p.Sections) > 0 {
			p.Sections[len(p.Sections)-1].Text += words + " "
		}
	}
	for i, section := range p.Sections {
		p.Sections[i].lower = strings.ToLower(section.Text)
	}
	if len(p.Sections) > 0 {
		p.Title = p.Sections[0].Heading
	}
}

// readLinks notes each link and picture, and points it at the server's address for its target.
func (p *Page) readLinks(document ast.Node, source []byte) {
	rewrite := func(destination []byte) []byte {
		p.Links = append(p.Links, string(destination))
		return []byte(Address(p.Name, string(destination)))
	}
	walk(document, func(node ast.Node) {
		switch node := node.(type) {
		case *ast.Link:
			node.Destination = rewrite(node.Destination)
		case *ast.Image:
			node.Destination = rewrite(node.Destination)
		case *ast.RawHTML:
			p.Markup = append(p.Markup, string(node.Segments.Value(source)))
		case *ast.HTMLBlock:
			p.Markup = append(p.Markup, string(node.Lines().Value(source)))
		}
	})
}

// nameCells gives each cell its column's heading, for screens that are too narrow for a table.
func nameCells(document ast.Node, source []byte) {
	walk(document, func(row ast.Node) {
		if row.Kind() != extast.KindTableRow {
			return
		}
		heading := row.Parent().FirstChild().FirstChild()
		for cell := row.FirstChild(); cell != nil && heading != nil; cell = cell.NextSibling() {
			if name := plainText(heading, source); name != "" {
				cell.SetAttributeString("data-column", []byte(name))
			}
			heading = heading.NextSibling()
		}
	})
}

// linkPictures makes each picture a link to itself, which shows it at full size.
func linkPictures(document ast.Node) {
	var pictures []*ast.Image
	walk(document, func(node ast.Node) {
		if picture, ok := node.(*ast.Image); ok && node.Parent().Kind() != ast.KindLink {
			pictures = append(pictures, picture)
		}
	})
	for _, picture := range pictures {
		link := ast.NewLink()
		link.Destination = picture.Destination
		parent := picture.Parent()
		parent.ReplaceChild(parent, picture, link)
		link.AppendChild(link, picture)
	}
}

// plainText returns the words that a reader sees in a node, on one line.
func plainText(root ast.Node, source []byte) string {
	var words strings.Builder
	walk(root, func(node ast.Node) {
		if node.Type() == ast.TypeBlock {
			words.WriteByte(' ')
		}
		switch node := node.(type) {
		case *ast.Text:
			value := node.Value(source)
			if !node.IsRaw() {
				value = util.UnescapePunctuations(util.ResolveEntityNames(value))
			}
			words.Write(value)
			if node.SoftLineBreak() || node.HardLineBreak() {
				words.WriteByte(' ')
			}
		case *ast.AutoLink:
			words.Write(node.Label(source))
		case *ast.FencedCodeBlock, *ast.CodeBlock:
			words.Write(node.Lines().Value(source))
		}
	})
	return strings.Join(strings.Fields(words.String()), " ")
}

// walk visits a node and all below it, in the order of the text.
func walk(node ast.Node, visit func(ast.Node)) {
	visit(node)
	for child := node.FirstChild(); child != nil; child = child.NextSibling() {
		walk(child, visit)
	}
}
