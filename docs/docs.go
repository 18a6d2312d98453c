// Package docs embeds the manual, so that the program can show it. Package
// internal/web/manual renders and searches it.
package docs

import "embed"

// Files are the pages, in Markdown, and their pictures.
//
//go:embed *.md guides reference design images
var Files embed.FS
